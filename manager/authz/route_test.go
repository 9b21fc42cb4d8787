package authz

import (
	"fmt"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/api/apitest"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// TestRoutesOfOtherTeams covers a deployer of one stack who adds routes next to the routes of the service "vault".
func TestRoutesOfOtherTeams(t *testing.T) {
	route := func(host, fields string) string { return fmt.Sprintf(`routes{host:%q port:80 %s}`, host, fields) }
	const overlaps, ok, off = "overlaps with a route outside the scope", "", "tls:TLS_OFF "
	shared := route("shared.org", off+`path:"/shop"`)
	store := apitest.New(t)
	for _, change := range []string{
		`create_cluster{id:"c" format:4}`, putSecret("own", "SHOP", "1"), putSecret("bank", "", "1"),
		service("vault", route("www.bank.org", "")+route("*.apps.org", off)+route("shared.org", off)+route("*", off), "", ""),
		service("web", "SHOP "+shared+route("shop.org", ""), "", ""),
		service("teller", route("teller.org", `forward_auth:"http://removed"`), "", ""),
	} {
		store.Commit(parse(t, new(raftpb.Change), change))
	}
	s := NewScope(store.State(), parse(t, new(clusterpb.User), `name:"alice" grants{role:ROLE_DEPLOYER stack:"shop"}`))
	with := func(routes string) string { return service("new", "SHOP "+routes, "", "") }
	for _, tt := range []struct{ change, want string }{
		{with(route("new.org", "")), ok},
		{with(route("shop.org", `path:"/api"`)), ok},
		{with(route("*.shop.org", `tls:TLS_SECRET secret:"own"`)), ok},
		{service("web", "SHOP "+route("shared.org", off+`path:"/shop" sticky:true`), "", ""), ok},
		{service("web", "SHOP "+shared+route("shared.org", off+`path:"/login"`), "", ""), overlaps},
		{with(route("www.bank.org", "")), overlaps},
		{with(route("www.bank.org", `path:"/login"`)), overlaps},
		{with(route("www.bank.org", `path:"/login" tls:TLS_INTERNAL`)), overlaps},
		{with(route("*.bank.org", off)), overlaps},
		{with(route("login.apps.org", off)), overlaps},
		{with(route("*", off+`path:"/x"`)), "without a scope"},
		{with(route("new.org", `tls:TLS_SECRET secret:"bank"`)), "scope that covers it"},
		{with(route("new.org", `basic_auth:"own"`)), ok},
		{with(route("new.org", `basic_auth:"bank"`)), "scope that covers it"},
		{with(route("new.org", `forward_auth:"http://web:81"`)), ok},
		{with(route("new.org", `forward_auth:"http://login.shop.svc"`)), ok},
		{with(route("new.org", `forward_auth:"http://vault"`)), "a server outside the scope"},
		{with(route("new.org", `forward_auth:"http://login.bank.svc.cluster.local"`)), "a server outside the scope"},
		{with(route("new.org", `forward_auth:"http://10.0.0.1"`)), "a server outside the scope"},
		{service("removed", "SHOP", "", ""), "uses the name removed"},
		{`change_stack{name:"shop" ` + strings.Replace(with(route("www.bank.org", `path:"/a"`)), "put_service", "services", 1) + `}`, overlaps},
		{`change_stack{name:"shop" revisions{number:1 objects{services{spec{name:"later" SHOP ` + route("www.bank.org", `path:"/a"`) + `}}}}}`, overlaps},
	} {
		change := parse(t, new(raftpb.Change), tt.change)
		if old, exists := s.st.Service(change.GetPutService().GetId()); exists {
			change.GetPutService().Version = old.GetVersion()
		}
		err := s.Change(access.UpdateService, change)
		if tt.want == ok && err != nil || tt.want != ok && (!errdefs.IsPermissionDenied(err) || !strings.Contains(err.Error(), tt.want) || strings.Contains(err.Error(), "vault")) {
			t.Errorf("%s: %v, want %q", tt.change, err, tt.want)
		}
	}

	list := parse(t, new(controlpb.ListRoutesResponse), `routes{route{owner_id:"vault"}} routes{route{owner_id:"web"}}
		routes{route{owner_id:"b1" stack:"shop" balancer:true}} routes{route{owner_id:"b2" stack:"bank" balancer:true}}`)
	if err := s.Response(list); err != nil || len(list.GetRoutes()) != 2 || list.GetRoutes()[0].GetRoute().GetOwnerId() != "web" || list.GetRoutes()[1].GetRoute().GetOwnerId() != "b1" {
		t.Errorf("the filtered list is %v, %v", list, err)
	}
}
