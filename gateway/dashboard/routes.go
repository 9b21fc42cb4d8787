package dashboard

import (
	"net/http"
	"net/url"
	"slices"

	"github.com/muster/muster/gateway/dashboard/internal/admin"
	"github.com/muster/muster/gateway/dashboard/internal/container"
	"github.com/muster/muster/gateway/dashboard/internal/file"
	"github.com/muster/muster/gateway/dashboard/internal/image"
	"github.com/muster/muster/gateway/dashboard/internal/network"
	"github.com/muster/muster/gateway/dashboard/internal/node"
	"github.com/muster/muster/gateway/dashboard/internal/observe"
	"github.com/muster/muster/gateway/dashboard/internal/overview"
	"github.com/muster/muster/gateway/dashboard/internal/route"
	"github.com/muster/muster/gateway/dashboard/internal/service"
	"github.com/muster/muster/gateway/dashboard/internal/stack"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/gateway/dashboard/internal/volume"
	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/proto/access"
)

// unknownPage is the pattern of the paths that no other route matches.
const unknownPage = "GET /"

// routes lists the endpoints for sessions. The guard enforces their permissions, and pages use the same permissions to
// hide the tabs and buttons that would be rejected.
func (s *Server) routes() []ui.Route {
	return slices.Concat(
		overview.Routes(),
		stack.Routes(),
		service.Routes(),
		node.Routes(),
		network.Routes(),
		route.Routes(),
		volume.Routes(),
		file.Routes(),
		image.Routes(),
		container.Routes(),
		observe.Routes(),
		admin.Routes(),
		[]ui.Route{
			ui.Show(unknownPage, "read self", ui.Section("Not found"), ui.Missing),
			{Pattern: "POST /logout", Permission: "read self", Link: session.Viewer, Serve: s.auth.logout},
			ui.Serve("GET /tasks/{name}/shell", access.ExecService, withInlineStyles(page(ui.Finder(service.FindTask).Checked(access.ExecService), service.Shell))),
			ui.Serve("GET /tasks/{name}/exec", access.ExecService, s.shell),
		},
	)
}

// register adds the routes, including the ones that need no session.
func (s *Server) register() {
	s.mux.HandleFunc("GET /assets/{version}/{file...}", serveAsset)
	s.mux.HandleFunc("GET /login", s.auth.loginForm)
	s.mux.HandleFunc("POST /login", s.auth.login)
	if s.cfg.Users {
		s.mux.HandleFunc("GET /login/sso", s.auth.startSSO)
		s.mux.HandleFunc("GET "+callbackPath, s.auth.finishSSO)
	}
	for _, rt := range s.routes() {
		switch {
		case rt.Change != nil:
			rt.Serve = s.action(rt.Change)
		case rt.Content.Confidential:
			rt.Serve = s.confidential(page(rt.Find, rt.Content))
		case rt.Find != nil:
			rt.Serve = page(rt.Find.Checked(rt.Permission), rt.Content)
		}
		s.byPattern[rt.Pattern] = rt
		s.mux.HandleFunc(rt.Pattern, s.guard(rt))
	}
}

// Permissions returns the permission that a user needs for each route, by its pattern for [http.ServeMux].
func Permissions() map[string]access.Permission {
	all := make(map[string]access.Permission)
	for _, rt := range new(Server).routes() {
		all[rt.Pattern] = rt.Permission
	}
	return all
}

// route returns the route of a request.
func (s *Server) route(method, path string) (ui.Route, bool) {
	_, pattern := s.mux.Handler(&http.Request{Method: method, URL: &url.URL{Path: path}})
	rt, ok := s.byPattern[pattern]
	return rt, ok
}
