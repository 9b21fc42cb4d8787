// Package view makes the dashboard's pages: it asks the cluster and renders HTML. It
// changes nothing, and knows neither HTTP nor sessions.
//
// A page is a [Subject], which is its heading, and a [Content] below that. All that
// selects what it shows is in its URL.
package view

import (
	"context"
	"fmt"
	"net/url"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/cli/command"
	controlpb "github.com/muster/muster/proto/control/v1"
)

const (
	// subjectTimeout outlasts an election.
	subjectTimeout = 8 * time.Second
	// contentTimeout outlasts the slowest call, Why.
	contentTimeout = 25 * time.Second

	// Ages, measurements and lines of logs change without an event.
	refreshFast = time.Second
	refreshSlow = 5 * time.Second
)

// Request asks for a page.
type Request struct {
	Conn grpc.ClientConnInterface
	URL  *url.URL
	// Name is the object that the path names, if any.
	Name string
	// Role names who is signed in, by user or role, and Allows reports what that may request.
	Role   string
	Allows func(method, path string) bool
	// Admin says that the session has that role. One that began with a link calls with root's
	// rights, so the cluster keeps nothing from it.
	Admin bool
	// Verified says that the request came with the CSRF token, and not with the cookie
	// alone, which may leak. Only then are plans made and values of variables shown.
	Verified bool

	// oldestLine is the time of the first line of a full page of logs, from the last load.
	oldestLine *timestamppb.Timestamp
}

// Param returns a parameter of the query.
func (r *Request) Param(key string) string { return r.URL.Query().Get(key) }

// With returns the page's URL with one parameter changed.
func (r *Request) With(key string, value any) string {
	query := r.URL.Query()
	query.Set(key, fmt.Sprint(value))
	return "?" + query.Encode()
}

// Services returns a client for services.
func (r *Request) Services() controlpb.ServiceServiceClient {
	return controlpb.NewServiceServiceClient(r.Conn)
}

// Nodes returns a client for nodes.
func (r *Request) Nodes() controlpb.NodeServiceClient { return controlpb.NewNodeServiceClient(r.Conn) }

// Content is what a page shows of its subject.
type Content struct {
	// Refresh is how often to load it again in the absence of events; 0 if the page is
	// not live at all.
	Refresh time.Duration

	template string
	load     func(context.Context, *Request, *Subject) (any, error)
	// leaderless content is loaded even if its subject could not be.
	leaderless bool
}

// Missing is the content of a path that leads nowhere.
var Missing = Content{load: func(_ context.Context, r *Request, _ *Subject) (any, error) {
	return nil, fmt.Errorf("no page %.100q: %w", r.URL.Path, errdefs.ErrNotFound)
}}

// Page is what the templates render.
type Page struct {
	*Request
	Content
	Subject *Subject
	// Data is what the content has loaded. With an error it is nil, or what it takes to
	// show the form in which the user can mend the error.
	Data any
	Err  error
}

// Load asks the cluster for a page. A page that has an error still renders.
func Load(ctx context.Context, r *Request, find Finder, content Content) *Page {
	p := &Page{Request: r, Content: content}
	findCtx, cancel := context.WithTimeout(ctx, subjectTimeout)
	defer cancel()
	if p.Subject, p.Err = find(findCtx, r); p.Err != nil && !content.leaderless {
		return p
	}
	ctx, cancel = context.WithTimeout(ctx, contentTimeout)
	defer cancel()
	p.Data, p.Err = content.load(ctx, r, p.Subject)
	return p
}

// Message is an error as a line for the user.
func Message(err error) string {
	if errdefs.IsDeadlineExceeded(err) {
		return "the cluster did not answer in time; its managers may have no quorum"
	}
	return command.Text(err)
}

// TimedOut reports whether the cluster left the page without an answer.
func (p *Page) TimedOut() bool { return errdefs.IsDeadlineExceeded(p.Err) }
