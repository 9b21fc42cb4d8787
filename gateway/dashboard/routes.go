package dashboard

import (
	"net/http"
	"net/url"

	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/gateway/dashboard/view"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// handler serves a request that the guard has admitted.
type handler func(http.ResponseWriter, *http.Request, *view.Request)

// route is an endpoint for sessions and the minimum role that it requires.
type route struct {
	pattern string
	role    session.Role
	serve   handler
}

// routes is the only definition of each role's permissions. Pages also use it to hide the tabs and
// buttons that would be rejected.
func (s *Server) routes() []route {
	const viewer, operator, admin = session.Viewer, session.Operator, session.Admin
	return []route{
		{"GET /{$}", viewer, page(view.Section("Overview"), view.Overview)},
		{"GET /events", viewer, page(view.Section("Events"), view.Events)},
		{"GET /", viewer, page(view.Section("Not found"), view.Missing)},
		{"POST /logout", viewer, s.logout},

		{"GET /services", viewer, page(view.Section("Services"), view.Services)},
		{"GET /services/{name}", viewer, page(view.Service, view.Slots)},
		{"GET /services/{name}/tasks", viewer, page(view.Service, view.Tasks)},
		{"GET /services/{name}/logs", viewer, page(view.Service, view.Logs)},
		{"GET /services/{name}/stats", viewer, page(view.Service, view.Stats)},
		{"GET /services/{name}/events", viewer, page(view.Service, view.Events)},
		{"GET /services/{name}/why", viewer, page(view.Service, view.Why)},
		// A spec and a plan show environment variables, which often hold passwords.
		{"GET /services/{name}/spec", operator, page(view.Service, view.Spec)},
		{"GET /services/{name}/update", operator, page(view.Service, view.Plan)},
		{"POST /services/{name}/scale", operator, s.action(scale)},
		{"POST /services/{name}/pause", operator, s.action(control(controlpb.ControlRolloutRequest_ACTION_PAUSE))},
		{"POST /services/{name}/resume", operator, s.action(control(controlpb.ControlRolloutRequest_ACTION_RESUME))},
		{"POST /services/{name}/promote", operator, s.action(control(controlpb.ControlRolloutRequest_ACTION_PROMOTE))},
		{"POST /services/{name}/restart", operator, s.action(control(controlpb.ControlRolloutRequest_ACTION_RESTART))},
		{"POST /services/{name}/rollback", operator, s.action(rollback)},
		{"POST /services/{name}/run", operator, s.action(runJob)},
		{"POST /services/{name}/update", admin, s.action(update)},
		{"POST /services/{name}/remove", admin, s.action(remove)},

		{"GET /tasks/{name}", viewer, page(view.Task, view.Containers)},
		{"GET /tasks/{name}/logs", viewer, page(view.Task, view.Logs)},
		{"GET /tasks/{name}/stats", viewer, page(view.Task, view.Stats)},
		{"GET /tasks/{name}/events", viewer, page(view.Task, view.Events)},
		{"GET /tasks/{name}/why", viewer, page(view.Task, view.Why)},
		{"GET /tasks/{name}/shell", admin, withInlineStyles(page(view.Task, view.Shell))},
		{"GET /tasks/{name}/exec", admin, s.shell},

		{"GET /nodes", viewer, page(view.Section("Nodes"), view.Nodes)},
		{"GET /nodes/{name}", viewer, page(view.Node, view.Tasks)},
		{"GET /nodes/{name}/stats", viewer, page(view.Node, view.Stats)},
		{"GET /nodes/{name}/events", viewer, page(view.Node, view.Events)},
		{"GET /nodes/{name}/why", viewer, page(view.Node, view.Why)},
		{"POST /nodes/{name}/availability", operator, s.action(setAvailability)},

		{"GET /networks", viewer, page(view.Section("Networks"), view.Topology)},
		{"GET /networks/{name}", viewer, page(view.Network, view.Members)},
	}
}

// register adds the routes, including the ones that need no session.
func (s *Server) register() {
	s.mux.HandleFunc("GET /assets/{version}/{file...}", serveAsset)
	s.mux.HandleFunc("GET /login", s.loginForm)
	s.mux.HandleFunc("POST /login", s.login)
	for _, rt := range s.routes() {
		s.roles[rt.pattern] = rt.role
		s.mux.HandleFunc(rt.pattern, s.guard(rt))
	}
}

// allows reports whether the role may send a request with the given method and path.
func (s *Server) allows(role session.Role, method, path string) bool {
	_, pattern := s.mux.Handler(&http.Request{Method: method, URL: &url.URL{Path: path}})
	needed, ok := s.roles[pattern]
	return ok && role >= needed
}
