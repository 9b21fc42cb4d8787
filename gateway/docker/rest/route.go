// Package rest implements the conventions that all operations of Docker's Engine API share: routes,
// versions, parameters, bodies, filters, errors and streams. It defines no operations.
package rest

import (
	"context"
	"net/http"
	"strings"
)

// Route is one operation of the API.
type Route struct {
	// Pattern is the method and the path as swagger.yaml writes them, such as
	// "GET /services/{id}". It has at most one placeholder, which becomes [Call.Name].
	Pattern string
	// Handle serves a call. An error returned before the response has started is converted by
	// [ErrorOf]. A later error is sent in the stream if its format allows that, and otherwise aborts
	// the connection.
	Handle func(ctx context.Context, c *Call) error
	// Stream disables the timeout, for calls whose duration is up to the client or that transfer
	// unlimited data.
	Stream bool
	// Refusal explains why the operation is not supported. It is set only if Handle is nil.
	Refusal string
}

// Refuse returns routes that respond 501 with a reason. The reason is one sentence that names the alternative, without
// a final period. It also appears in docs/reference/engine-api.md.
func Refuse(reason string, patterns ...string) []Route {
	routes := make([]Route, len(patterns))
	for i, pattern := range patterns {
		routes[i] = Route{Pattern: pattern, Refusal: reason}
	}
	return routes
}

// Find returns the route of a request and the value of its placeholder. The path may start with a version.
// The value may contain slashes, as image names do, so http.ServeMux cannot be used. If several routes
// match, the route with the shortest placeholder value wins.
func Find(routes []Route, method, path string) (found Route, name string, err error) {
	_, path = cutVersion(path)
	request := method + " " + path
	for _, r := range routes {
		if n, ok := match(r.Pattern, request); ok && (found.Pattern == "" || len(n) < len(name)) {
			found, name = r, n
		}
	}
	if found.Pattern == "" {
		return found, "", Errorf(http.StatusNotFound, "page not found")
	}
	return found, name, nil
}

func match(pattern, request string) (name string, ok bool) {
	before, placeholder, has := strings.Cut(pattern, "{")
	if !has {
		// Docker treats "/networks/" as "/networks".
		return "", pattern == strings.TrimSuffix(request, "/")
	}
	_, after, _ := strings.Cut(placeholder, "}")
	name, hasPrefix := strings.CutPrefix(request, before)
	name, ends := strings.CutSuffix(name, after)
	return name, hasPrefix && ends && name != ""
}
