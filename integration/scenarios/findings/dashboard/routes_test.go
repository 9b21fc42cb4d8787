package dashboard_test

import (
	"cmp"
	"context"
	"fmt"
	"html"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/gateway/dashboard"
	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/visitor"
	"github.com/muster/muster/proto/access"
	accesspb "github.com/muster/muster/proto/access/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// planted is a marker for confidential data. The fixtures have it in every field that must be hidden from a visitor who
// signed in with a viewer link.
const planted = "hunter2"

const teamCompose = `services:
  web:
    image: nginx:1
    command: [serve, --password=` + planted + `-VERSION]
    environment: {KEY: ` + planted + `-VERSION}
    labels: {auth: ` + planted + `}
    healthcheck: {test: [CMD, check, ` + planted + `]}
`

// adminConn reports every caller as an admin. The dashboard then admits every request, so only the cluster's own
// authorization applies.
type adminConn struct{ grpc.ClientConnInterface }

func (c adminConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	err := c.ClientConnInterface.Invoke(ctx, method, args, reply, opts...)
	if r, ok := reply.(*accesspb.WhoAmIResponse); ok && err == nil {
		r.User.Grants = []*clusterpb.Grant{{Role: access.Admin}}
	}
	return err
}

// teams has the objects of the teams a and b, and the dashboard's routes.
type teams struct {
	*cluster.Cluster
	ctx         context.Context
	permissions map[string]access.Permission
	mux         *http.ServeMux
	admin       *visitor.Visitor
}

// restore creates the objects of a team that are missing.
func (f teams) restore(team string) {
	m1, label := f.Nodes["m1"], " --label com.docker.stack.namespace="+team+" "
	if m1.Muster(f.ctx, "service", "inspect", team+"_web").Status != 0 {
		for _, version := range []string{"1", "2"} {
			file := filepath.Join(f.T().TempDir(), "compose.yaml")
			if err := os.WriteFile(file, []byte(strings.ReplaceAll(teamCompose, "VERSION", version)), 0o600); err != nil {
				f.T().Fatal(err)
			}
			runOnM1(f.ctx, f.Cluster, "stack deploy --detach=false -c "+file+" "+team)
		}
	}
	for _, create := range []string{
		"secret create" + label + team + "_data -", "config create" + label + team + "_data -", "volume create" + label + team + "_data",
		"network create" + label + team + "_data", "user create " + team + "_data",
	} {
		m1.MusterWith(f.ctx, planted, strings.Fields(create)...) // fails if the object exists
	}
}

// target returns the request for a route, and the kind and name by which "auth can-i" refers to its object.
func (f teams) target(pattern, team string) (request, kind, name string) {
	kind, name = strings.TrimSuffix(strings.Split(pattern, "/")[1], "s"), team+"_data"
	switch kind {
	case "service", "task":
		name = team + "_web"
	case "stack", "deploy":
		kind, name = "stack", team
	case "node":
		name = "m1"
	}
	inPath := name
	if kind == "task" {
		f.Eventually("a task", func() bool { return len(f.Serving(name)) > 0 })
		kind, inPath = "service", f.Serving(name)[0].GetId()
	}
	request = strings.NewReplacer("{name}", inPath, "{$}", "").Replace(pattern)
	if strings.HasPrefix(pattern, "POST ") {
		request += "?" + f.form(strings.TrimPrefix(request, "POST "), name, team).Encode()
	} else if !strings.Contains(pattern, "{name}") || strings.HasSuffix(pattern, "/exec") {
		// The exec route checks access to the object only after the WebSocket upgrade.
		name = ""
	}
	return request, kind, name
}

var (
	formElement = regexp.MustCompile(`(?s)<form [^>]*action="([^"]+)".*?</form>`)
	otherTeam   = regexp.MustCompile(`\bb_(web|data)|/stacks/b\b`)
	hiddenInput = regexp.MustCompile(`type="hidden" name="([^"]+)" value="([^"]*)"`)
)

// form returns fields that are valid enough for any action to reach the cluster. The fields that protect against
// concurrent changes come from an admin's form for the action.
func (f teams) form(action, name, team string) url.Values {
	form := url.Values{
		"name": {name}, "labels": {"com.docker.stack.namespace=" + team}, "content": {"x"}, "compose": {"services: {web: {image: 'nginx:1'}}"},
		"version": {fmt.Sprint(f.Service(team + "_web").GetVersion())}, "to": {"1"}, "replicas": {"1"}, "options": {"--env-add A=1"},
		"availability": {"active"}, "ttl": {"1h"}, "role": {"viewer"}, "grant": {"viewer"}, "digest": {"sha256:" + strings.Repeat("0", 64)},
	}
	if strings.HasPrefix(action, "/silences") {
		form = url.Values{"code": {"all"}, "subject": {"service/a_web"}, "reason": {"known"}, "id": {"unknown"}}
	}
	if strings.HasSuffix(action, "/create") {
		form.Set("name", team+"_new")
	}
	if !strings.HasSuffix(action, "/remove") && !strings.HasSuffix(action, "/update") || strings.HasPrefix(action, "/services/") {
		return form
	}
	for _, page := range []string{path.Dir(action), action} {
		for _, element := range formElement.FindAllStringSubmatch(f.admin.Send("GET "+page).Body.String(), -1) {
			for _, input := range hiddenInput.FindAllStringSubmatch(element[0], -1) {
				if path.Base(element[1]) == path.Base(action) {
					form.Set(input[1], html.UnescapeString(input[2]))
				}
			}
		}
	}
	return form
}

// canI reports whether "auth can-i" allows a permission. If the permission applies to the named object's kind, the
// check is for that object.
func (f teams) canI(user string, p access.Permission, kind, name string) bool {
	request := &accesspb.CheckAccessRequest{User: user, Verb: p.Verb(), Kind: p.Kinds()[0]}
	if slices.Contains(p.Kinds(), kind) {
		request.Kind, request.Name = kind, name
	}
	r, err := accesspb.NewUserServiceClient(f.Control()).CheckAccess(f.ctx, request)
	if err != nil {
		f.T().Fatal(err)
	}
	return r.GetAllowed()
}

// check compares the dashboard's decision on a route with "auth can-i" and, for a denied action, with the real call.
func (f teams) check(user string, v, unguarded *visitor.Visitor, pattern, team string) {
	t := f.T()
	request, kind, name := f.target(pattern, team)
	read, err := access.ParsePermission("read", kind)
	visible := err != nil || name == "" || f.canI(user, read, kind, name)
	allowed := visible && f.canI(user, f.permissions[pattern], kind, name)
	denies := func(status int) bool {
		return status == http.StatusForbidden || !visible && status == http.StatusNotFound
	}
	w := v.Send(request)
	if denies(w.Code) == allowed {
		t.Errorf("%s, %.60s: status %d, but can-i is %t: %.200q", user, request, w.Code, allowed, w.Body)
	}
	// Ignore the name that was in the request, because the response may repeat it.
	leak := otherTeam.FindString(strings.ReplaceAll(w.Body.String(), cmp.Or(name, "a_"), ""))
	if leak != "" && !f.canI(user, access.ReadService, "service", "b_web") {
		t.Errorf("%s, %.60s: the response names %s", user, request, leak)
	}
	if strings.HasPrefix(pattern, "POST ") && !allowed {
		// For a standalone container, 404 counts as a denial, because the cluster hides such containers from
		// non-admins.
		if w := unguarded.Send(request); !denies(w.Code) && (kind != "container" || w.Code != http.StatusNotFound) {
			t.Errorf("%s, %.60s: the dashboard denies it, but the cluster does not: status %d: %.200q", user, request, w.Code, w.Body)
		}
	}
	for _, action := range actionsOf(w.Body.String()) {
		action, _, _ = strings.Cut(action, "?")
		_, posted := f.mux.Handler(&http.Request{Method: http.MethodPost, URL: &url.URL{Path: action}})
		if posted == "" || !f.canI(user, f.permissions[posted], kind, name) {
			t.Errorf("%s, %.60s: the page offers %s, which can-i denies", user, request, action)
		}
	}
	if w.Code == http.StatusOK && strings.HasPrefix(pattern, "POST ") && strings.HasSuffix(pattern, "/remove") {
		time.Sleep(time.Second)
		f.restore(team)
	}
}

func TestEveryRouteAgreesWithTheCluster(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		link := visitor.WithLink(c, session.Viewer)
		f := teams{c, ctx, dashboard.Permissions(), http.NewServeMux(), visitor.WithLink(c, session.Admin)}
		delete(f.permissions, "POST /logout")
		patterns := slices.Sorted(maps.Keys(f.permissions))
		f.restore("a")
		f.restore("b")
		for _, pattern := range patterns {
			f.mux.Handle(pattern, http.NotFoundHandler())
			request, _, _ := f.target(pattern, "a")
			page := link.Send(request).Body.String()
			if strings.Contains(page, planted) {
				c.T().Errorf("%s shows a password to a viewer link", request)
			}
		}
		for _, grant := range []string{"viewer", "deployer,stack=a", "deployer", "operator", "admin"} {
			user := strings.NewReplacer(",", "-", "=", "-").Replace(grant)
			form := "user-token=" + visitor.NewUser(c, user, grant).Secret()
			v := visitor.New(c).SignIn(form)
			unguarded := visitor.Configured(c, func(cfg *dashboard.Config) {
				cfg.Connect = func() (grpc.ClientConnInterface, error) { return adminConn{c.Control()}, nil }
			}).SignIn(form)
			for _, pattern := range patterns {
				if f.check(user, v, unguarded, pattern, "a"); strings.Contains(grant, "stack=") {
					f.check(user, v, unguarded, pattern, "b")
				}
			}
		}
	})
}
