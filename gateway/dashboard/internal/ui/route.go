package ui

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Route is an endpoint for sessions. It has a Content, a Change or a Serve function.
type Route struct {
	// Pattern is a pattern of http.ServeMux. The wildcard {name} becomes Request.Name.
	Pattern string
	// Permission is the permission that the route's calls need, as "auth can-i" checks it.
	Permission access.Permission
	// Link is the lowest --role of a sign-in link that may use the route.
	Link session.Role
	// MaxBody replaces the default size limit of the request's body, in bytes.
	MaxBody int64

	Find    Finder
	Content Content
	Change  Change
	Serve   Handler
}

// Handler serves a request that the guard has admitted.
type Handler func(http.ResponseWriter, *http.Request, *Request)

// Change applies a submitted form to the object named in the request. It returns the path of the next page, or "" to
// stay on the current page.
type Change func(ctx context.Context, r *Request, form url.Values) (next string, err error)

var viewer = &clusterpb.User{Grants: []*clusterpb.Grant{{Role: access.Viewer}}}

func newRoute(pattern string, p access.Permission) Route {
	// By default, a sign-in link needs the admin role for everything except the GET requests that a viewer may send.
	// Permissions alone cannot limit a link's session. Its calls may be made as root, and for root even the permission
	// "revoke self" reaches other users' credentials.
	if strings.HasPrefix(pattern, "GET ") && access.AllowsAll(viewer, p) {
		return Route{Pattern: pattern, Permission: p, Link: session.Viewer}
	}
	return Route{Pattern: pattern, Permission: p, Link: session.Admin}
}

// Show returns the route of a page. With the method POST, the response is the page's Fragment.
func Show(pattern string, p access.Permission, find Finder, content Content) Route {
	rt := newRoute(pattern, p)
	rt.Find, rt.Content = find, content
	return rt
}

// Do returns the route of an action.
func Do(pattern string, p access.Permission, change Change) Route {
	rt := newRoute(pattern, p)
	rt.Change = change
	return rt
}

// Serve returns a route that writes its own response, such as a download.
func Serve(pattern string, p access.Permission, serve Handler) Route {
	rt := newRoute(pattern, p)
	rt.Serve = serve
	return rt
}

// ForOperators requires a sign-in link to have at least the operator role for the route. Such a route must not run code
// of the user's choice.
func (rt Route) ForOperators() Route {
	rt.Link = session.Operator
	return rt
}

// Field parses a field of a form.
func Field[T any](form url.Values, name string, kind flags.Kind[T]) (T, error) {
	value, err := kind.Parse(form.Get(name))
	if err != nil {
		return value, errtext.Invalidf("%s %.64q: %w", name, form.Get(name), err)
	}
	return value, nil
}

// Changed returns the error for an action whose object has changed since the page was shown.
func Changed(noun string) error {
	return fmt.Errorf("the %s has changed since this page was loaded: reload it and check again: %w", noun, errdefs.ErrConflict)
}

// TimeParam parses a parameter of the query as a time or an age. It returns nil if the parameter is empty.
func TimeParam(r *Request, key string) (*timestamppb.Timestamp, error) {
	if r.Param(key) == "" {
		return nil, nil //nolint:nilnil // nil means no time limit
	}
	t, err := flags.ParseTime(r.Param(key)+"Z", time.Now()) // a time without a zone is UTC, as on the page
	if err != nil {
		t, err = flags.ParseTime(r.Param(key), time.Now())
	}
	if err != nil {
		return nil, errtext.Invalidf("%s %.64q: %w", key, r.Param(key), err)
	}
	return timestamppb.New(t), nil
}
