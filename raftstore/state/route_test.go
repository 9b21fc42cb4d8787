package state_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// routeChange parses a change, and bases it on the current versions in s.
func routeChange(t *testing.T, s *state.State, text string) *raftpb.Change {
	t.Helper()
	c := new(raftpb.Change)
	if err := prototext.Unmarshal([]byte(text), c); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	for _, p := range append(c.GetChangeStack().GetServices(), c.GetPutService()) {
		if old, ok := s.Service(p.GetId()); ok {
			p.Version = old.GetVersion()
		}
	}
	if old, ok := state.Stack(s, c.GetChangeStack().GetName()); ok {
		c.GetChangeStack().Version = old.GetVersion()
	}
	return c
}

// routedService returns the text of a PutService.
func routedService(name, fields string) string {
	return fmt.Sprintf(`{id:%q spec{name:%[1]q %s}}`, name, fields)
}

func routeTable(s *state.State) string {
	var lines []string
	for h := range s.Hosts() {
		for _, r := range h.GetRoutes() {
			lines = append(lines, spec.RouteName(r.GetRoute())+"="+r.GetOwnerName())
		}
	}
	return strings.Join(lines, " ")
}

func TestRouteRules(t *testing.T) {
	const (
		root, api = `routes{host:"a" port:80}`, `routes{host:"a" path:"/api" port:80}`
		byKey     = `routes{host:"b" port:80 tls:TLS_SECRET secret:"pair"}`
		balancer  = `change_stack{name:"ns" balancers{id:"lb" spec{stack:"ns" name:"lb" network:"net" %s}}}`
	)
	put := func(name, fields string) string { return "put_service" + routedService(name, fields) }
	s := storetest.State(t, cluster(), storetest.Ingress("10.0.0.0/16"), storetest.Network("n1", "net", "10.1.0.0/16"), secret("f1", "pair", "content"))
	for _, step := range []struct{ change, want string }{ // want is the routes afterwards, or "!" and a part of the error
		{put("old", "ports{published:443 target:1 mode:MODE_HOST}"), ""},
		{put("web", root), "!port 443/tcp is published by service old"},
		{put("old", root), "a/=old"},
		{put("web", root), "!route a/ belongs to service old"},
		{put("web", "ports{published:80 target:1}"), "!port 80/tcp cannot be published"},
		{put("web", "ports{published:443 target:1 protocol:PROTOCOL_UDP}"), "a/=old"},
		{put("web", `routes{host:"a" path:"/api" port:80 tls:TLS_INTERNAL}`), "!different certificates"},
		{put("web", api+`routes{host:"a" exact:true port:80 tls:TLS_OFF}`), "a/api=web a/ (exact)=web a/=old"},
		{`change_stack{name:"s" services` + routedService("old", api) + " services" + routedService("web", root) + "}", "a/api=old a/=web"},
		{fmt.Sprintf(balancer, `routes{host:"a" path:"/api/" port:80}`), "!belongs to another service"},
		{fmt.Sprintf(balancer, "ports{port:80 published{port:80}}"), "!port 80/tcp cannot be published"},
		{fmt.Sprintf(balancer, "ports{port:80 published{port:80 optional:true}}"+byKey), "a/api=old a/=web b/=lb"},
		{`delete_file{id:"f1"}`, "!in use by route b/"},
		{put("web", `routes{host:"c" port:80 tls:TLS_SECRET secret:"none"}`), `!there is no secret "none"`},
		{`change_stack{name:"ns" remove:true retired{kind:KIND_SECRET id:"f1"}}`, "a/api=old a/=web"},
		{put("web", byKey), `!there is no secret "pair"`},
		{`delete_service{id:"old"}`, "a/=web"},
		{put("web", "ports{published:80 target:1}"), ""},
	} {
		next, err := storetest.TryAt(s, s.Time, routeChange(t, s, step.change))
		if part, fails := strings.CutPrefix(step.want, "!"); fails != (err != nil) || fails && !strings.Contains(err.Error(), part) || !fails && routeTable(next) != step.want {
			t.Fatalf("%s: %v; want %q", step.change, err, step.want)
		} else if !fails {
			s = next
		}
	}
	if h, ok := s.Host("a"); ok {
		t.Errorf("a host without routes and certificate remains: %v", h)
	}
}

func TestChangingRoutesReplacesNoTasks(t *testing.T) {
	s := storetest.State(t, cluster())
	s = storetest.Apply(t, s, routeChange(t, s, "put_service"+routedService("web", "")))
	before, _ := s.Service("web")
	s = storetest.Apply(t, s, routeChange(t, s, "put_service"+routedService("web", `routes{host:"a" port:80}`)))
	if after, _ := s.Service("web"); after.GetSpecVersion() != before.GetSpecVersion() {
		t.Errorf("the spec version changed from %d to %d", before.GetSpecVersion(), after.GetSpecVersion())
	}
}

// TestRollbackOfRoutes updates a service to a new image, and drops the service's route or port. It then creates another
// service, and rolls the first service back automatically.
func TestRollbackOfRoutes(t *testing.T) {
	const route = `routes{host:"a.org" port:80 tls:TLS_SECRET secret:"pair"}`
	for _, tt := range []struct{ before, other, routes, message string }{
		{route, "", "a.org/=web", ""},
		{route, route, "a.org/=other", "belongs to service other"},
		{route, `routes{host:"a.org" path:"/x" port:80 tls:TLS_OFF}`, "a.org/x=other", "in use by another service"},
		{route, `routes{host:"*.org" port:80 tls:TLS_OFF}`, "*.org/=other", "in use by another service"},
		{route, "ports{published:80 target:1}", "", "published by service other"},
		{"ports{published:80 target:1}", route, "a.org/=other", "cannot be published"},
	} {
		s := storetest.State(t, cluster(), secret("f1", "pair", "content"))
		for _, put := range []string{
			routedService("web", tt.before+` task{containers{image:"v1"}}`), routedService("web", `task{containers{image:"v2"}}`), routedService("other", tt.other),
		} {
			s = storetest.Apply(t, s, routeChange(t, s, "put_service"+put))
		}
		if _, err := storetest.TryAt(s, s.Time, state.DeleteFile("f1")); err == nil {
			t.Errorf("%v: the secret was removed during the rollout", tt)
		}
		svc, _ := s.Service("web")
		s = storetest.Apply(t, s, state.RollBack("web", svc.GetSpecVersion(), rollout.Begin(true, "", s.Time), rollout.Retreat(svc)))
		svc, _ = s.Service("web")
		if u := svc.GetUpdate(); routeTable(s) != tt.routes || !strings.Contains(u.GetMessage(), tt.message) || rollout.IsPaused(u.GetState()) != (tt.message != "") {
			t.Errorf("%v: the routes are %q and the rollout is %v", tt, routeTable(s), u)
		}
	}
}

func TestAutomaticRollbackKeepsALogin(t *testing.T) {
	s := storetest.State(t, cluster(), secret("f1", "users", "content"))
	for _, put := range []string{`routes{host:"a" port:80} task{containers{image:"v1"}}`, `routes{host:"a" port:80 basic_auth:"users"} task{containers{image:"v2"}}`} {
		s = storetest.Apply(t, s, routeChange(t, s, "put_service"+routedService("web", put)))
	}
	svc, _ := s.Service("web")
	s = storetest.Apply(t, s, state.RollBack("web", svc.GetSpecVersion(), rollout.Begin(true, "", s.Time), rollout.Retreat(svc)))
	if svc, _ = s.Service("web"); svc.GetSpec().GetRoutes()[0].GetBasicAuth() == "" || !strings.Contains(svc.GetUpdate().GetMessage(), "would lose its authentication") {
		t.Errorf("the service is %v", svc)
	}
}

func TestCertificatesOfHosts(t *testing.T) {
	created, retry := &clusterpb.Host{Id: "a", Version: 2}, storetest.Start().Add(time.Hour)
	certificate := &clusterpb.Certificate{Pem: []byte("pair")}
	s := restoreGolden(t, "host", commands([][]*raftpb.Change{
		{cluster()},
		{routeChange(t, state.NewState(), "put_service"+routedService("web", `routes{host:"a" port:80}`))},
		{state.CreateRouteKeys(&clusterpb.RouteKeys{Ca: []byte("first")}), state.CreateRouteKeys(&clusterpb.RouteKeys{Ca: []byte("second")})},
		{state.SetCertificate(created, certificate, &clusterpb.CertificateOrder{Failures: 1, RetryAt: timestamppb.New(retry)})},
		{state.SetCertificate(created, nil, nil)},
	}))
	if h, _ := s.Host("a"); h.GetOrder().GetFailures() != 1 || string(s.Secrets().GetRouteKeys().GetCa()) != "first" {
		t.Errorf("an outdated change was applied: %v", h)
	}
	s = storetest.ApplyAt(t, s, s.Time.Add(-time.Minute), state.DeleteService("web"))
	h, _ := s.Host("a")
	if h.GetCertificate() == nil || !h.GetOrder().GetRetryAt().AsTime().Equal(retry.Add(-time.Minute)) {
		t.Errorf("without routes, and with the clock set back, the host is %v", h)
	}
	if h, ok := storetest.Apply(t, s, state.SetCertificate(h, nil, nil)).Host("a"); ok {
		t.Errorf("the host remains: %v", h)
	}
}
