// Package rest holds the conventions of Docker's Engine API that all operations share:
// routes, versions, parameters, bodies, filters, errors and streams. It knows no operation.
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
	// Handle answers a call. An error that it returns before it has begun to answer is
	// sent as [ErrorOf] says. A later one is sent within the stream if that has a way to
	// say it, and otherwise cuts the connection.
	Handle func(ctx context.Context, c *Call) error
	// Stream lifts the time limit, for calls that last as long as the client wants or
	// move any amount of data.
	Stream bool
	// Refusal is why the operation is not served, in a route without Handle.
	Refusal string
}

// Refuse returns routes that answer 501 with a reason: a sentence without a full stop
// that says what to do instead. The reason also appears in docs/docker.md.
func Refuse(reason string, patterns ...string) []Route {
	routes := make([]Route, len(patterns))
	for i, pattern := range patterns {
		routes[i] = Route{Pattern: pattern, Refusal: reason}
	}
	return routes
}

// Find returns the route of a request, whose path may begin with a version, and what
// stands for its placeholder. That may hold slashes, as the names of images do, which is
// why http.ServeMux will not do. Of several routes the most literal one wins.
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
		// Docker takes "/networks/" for "/networks".
		return "", pattern == strings.TrimSuffix(request, "/")
	}
	_, after, _ := strings.Cut(placeholder, "}")
	name, begins := strings.CutPrefix(request, before)
	name, ends := strings.CutSuffix(name, after)
	return name, begins && ends && name != ""
}
