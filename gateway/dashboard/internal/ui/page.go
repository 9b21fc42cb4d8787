// Package ui holds the parts that all pages of the dashboard share: routes, the layout, lists and statuses.
//
// A page consists of a [Subject], which is its heading, and a [Content] below it. The URL fully
// determines the page's selection of data.
package ui

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/internal/api/samples"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

const (
	// LeaderTimeout limits a call that needs a leader, such as the lookup of a subject. It is longer than a leader election.
	LeaderTimeout = 8 * time.Second
	// contentTimeout limits loading the content. It is longer than the slowest call, which is the Why RPC.
	contentTimeout = 25 * time.Second
	// firstPaintWait leaves time to render and paint a page within 200 ms.
	firstPaintWait = 50 * time.Millisecond
)

// Pages also refresh on a timer, because ages, metrics and log lines change without an event.
const (
	RefreshFast = time.Second
	RefreshSlow = 5 * time.Second
)

// Request is a request for a page.
type Request struct {
	Conn grpc.ClientConnInterface
	Log  *slog.Logger
	URL  *url.URL
	// Name is the object that the path names, if any.
	Name string
	// Role is the name of the signed-in user. If the session has no user, it is the name of the session's role. Allows
	// reports whether the session may send a request.
	Role   string
	Allows func(method, path string) bool
	// Permission returns the permission that a request needs. It must be set whenever User is set.
	Permission func(method, path string) access.Permission
	// User holds the permissions of the session's calls. Root is an admin.
	User *clusterpb.User
	// Link is the role of the sign-in link, which limits User further. It is session.Admin for a signed-in user.
	Link session.Role
	// Authorize looks up User again, and returns an error if the user may no longer send this request.
	Authorize func(context.Context) error
	// Cluster names the cluster in the header. It may be empty.
	Cluster string
	// Form is the body of a POST request.
	Form url.Values
	// Warnings are set by a Change, and shown after it has succeeded.
	Warnings []string
	// Admin is set if User is an admin and Link does not limit the session. Pages must check this field themselves. A
	// link session can make its calls with root's permissions, so the cluster hides nothing from that session.
	Admin bool
	// Verified is set if the request included the CSRF token. The cookie alone is not enough, because it may leak.
	// Plans are computed and variable values are shown only for verified requests. Verified is never set for a link
	// with the role viewer.
	Verified bool

	// Diagnoses is the cache of the server. If it is nil, only the Why tab shows a diagnosis.
	Diagnoses *Diagnoses
	// FindingCache is the cache of the server. It may be nil.
	FindingCache *FindingCache

	// Live is set if the request is a stream of live updates. Its loads may wait longer, because the page is already shown.
	Live bool
	// Usage holds the nodes' usage from earlier loads, by node ID.
	Usage map[string]Usage
	// History holds the samples from an earlier load.
	History History
	// OldestLine is the timestamp of the first log line of the previous load, if that load filled the page.
	OldestLine *timestamppb.Timestamp

	restricted restriction // of the subject
	findings   *pageFindings
}

// Usage is the resource usage on a node. It covers only the tasks that the user may read.
type Usage struct {
	Cores, MemoryBytes float64
	// Known is false if the node did not respond to the request at the time At.
	Known bool
	At    time.Time
}

// History is the result of a query for samples at the time At.
type History struct {
	Samples samples.History
	At      time.Time
}

// UntilFirstPaint limits the load time of a part of a live page. The first live update can fill that part in later.
// There is no limit during the updates themselves.
func (r *Request) UntilFirstPaint(ctx context.Context) (context.Context, context.CancelFunc) {
	if r.Live {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, firstPaintWait)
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

// Content is the part of a page below its subject.
type Content struct {
	// Refresh is the reload interval in the absence of events, or 0 if the page is not live.
	Refresh time.Duration

	Template Template
	// Load returns the data for the template.
	Load func(context.Context, *Request, *Subject) (any, error)
	// Leaderless is set if the content should be loaded even when its subject failed to load, unless permission for the
	// subject was denied.
	Leaderless bool
	// Confidential is set if Load creates a credential that the content shows.
	Confidential bool
	// HasCharts adds the script that draws charts.
	HasCharts bool
}

// Missing is the content for an unknown path.
var Missing = Content{Load: func(_ context.Context, r *Request, _ *Subject) (any, error) {
	return nil, fmt.Errorf("no page %.100q: %w", r.URL.Path, errdefs.ErrNotFound)
}}

// Page is the data that the templates render.
type Page struct {
	*Request
	Content
	Subject *Subject
	// Data is the loaded content. On error it is nil, or holds the data for the form in which the
	// user can correct the error.
	Data any
	Err  error
}

// Load queries the cluster for a page's data. A page with an error still renders.
func Load(ctx context.Context, r *Request, find Finder, content Content) *Page {
	p := &Page{Request: r, Content: content}
	r.findings = newPageFindings(ctx, r, content)
	defer func() { p.Err = r.Explain(p.Err) }()
	findCtx, cancel := context.WithTimeout(ctx, LeaderTimeout)
	defer cancel()
	if p.Subject, p.Err = find(findCtx, r); p.Err != nil && (!content.Leaderless || errdefs.IsPermissionDenied(p.Err)) {
		return p
	}
	ctx, cancel = context.WithTimeout(ctx, contentTimeout)
	defer cancel()
	p.Data, p.Err = content.Load(ctx, r, p.Subject)
	return p
}

// Hidden replaces a value that the request may not see.
const Hidden = "(hidden)"

// ErrDisconnected reports that the dashboard has no connection to a daemon.
var ErrDisconnected = errors.New("the dashboard cannot reach the muster daemon; check that it is running")

// Explain replaces a timeout with ErrDisconnected if the connection is down. Calls are retried until their deadline, so
// a stopped daemon and a lost quorum cause the same error.
func (r *Request) Explain(err error) error {
	conn, ok := r.Conn.(interface{ GetState() connectivity.State })
	if ok && errdefs.IsDeadlineExceeded(err) && conn.GetState() == connectivity.TransientFailure {
		return ErrDisconnected
	}
	return err
}

// Message formats an error as one line for the user.
func Message(err error) string {
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return "the form is too large: shorten its content, or use the command line"
	}
	if errdefs.IsDeadlineExceeded(err) {
		return "the cluster did not respond in time; its managers may have no quorum"
	}
	return errtext.Line(err)
}

// TimedOut reports whether the page's request to the cluster timed out.
func (p *Page) TimedOut() bool { return errdefs.IsDeadlineExceeded(p.Err) }
