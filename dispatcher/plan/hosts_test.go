package plan

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func (w *world) setRoutes(id string, routes ...*clusterpb.Route) {
	old, _ := w.st.Service(id)
	s := &clusterpb.ServiceSpec{Name: id, Routes: routes, Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "web"}}}}
	spec.SetReplicas(s, 1)
	w.apply(state.PutService(&raftpb.PutService{Id: id, Version: old.GetVersion(), Spec: s}))
}

// hostsText formats the hosts of assignments, with "-" before removed ones.
func hostsText(a *dispatchpb.Assignments) string {
	var words []string
	for _, h := range a.GetHosts() {
		words = append(words, fmt.Sprintf("%s[%s%s]", h.GetName(), h.GetCertificate(), h.GetChallenges()["token"]))
		for _, r := range h.GetRoutes() {
			words = append(words, spec.RoutePath(r.GetRoute())+"="+r.GetName()+map[bool]string{true: "?"}[r.GetOnDemand()])
			for _, e := range r.GetEndpoints() {
				words = append(words, fmt.Sprintf("%s:%d", e.GetAddresses()[0], e.GetTarget()))
			}
		}
	}
	for _, name := range a.GetGoneHosts() {
		words = append(words, "-"+name)
	}
	return strings.Join(words, " ")
}

// TestHosts checks the deltas of one scenario, and that each plan equals one that is built from scratch.
func TestHosts(t *testing.T) {
	w := newWorld(t, slices.Concat(addNode("n1"), addNode("n2"))...)
	w.send("n1")
	expect := func(step, want string) {
		t.Helper()
		if got := hostsText(w.send("n1")); got != want {
			t.Errorf("%s: sent %q, want %q", step, got, want)
		}
		if got, want := hostsText(w.plan.Set("n1").Full()), hostsText(First(w.st, w.st.Index).Set("n1").Full()); got != want {
			t.Errorf("%s: the plan has %q, want %q", step, got, want)
		}
	}
	putSecret := func(content string) {
		old, _ := w.st.File("f")
		w.apply(state.PutFile(&raftpb.PutFile{Id: "f", Version: old.GetVersion(), Spec: &clusterpb.FileSpec{Kind: file.Secret, Name: "pair"}, Content: []byte(content)}))
	}
	certify := func(c *clusterpb.Certificate, order *clusterpb.CertificateOrder) {
		h, _ := w.st.Host("a")
		w.apply(state.SetCertificate(h, c, order))
	}
	a, b := &clusterpb.Route{Host: "a", Port: 80}, &clusterpb.Route{Host: "b", Port: 81, Tls: clusterpb.Route_TLS_SECRET, Secret: "pair"}

	putSecret("\ufeffone")
	w.setRoutes("web", a)
	expect("a route", "a[] /=web")
	w.apply(addTask("t", "web", 0), state.AssignTask("t", "n2", storetest.Attached("10.0.0.1")))
	expect("a task that is not running", "")
	w.apply(taskIs("t", lifecycle.Running))
	expect("a running task", "a[] /=web 10.0.0.1:80")
	w.setRoutes("web", a, b)
	expect("a second host", "b[one] /=web 10.0.0.1:81")
	putSecret("two")
	expect("a new secret", "b[two] /=web 10.0.0.1:81")
	certify(nil, &clusterpb.CertificateOrder{Url: "url"})
	expect("an order", "")
	certify(nil, &clusterpb.CertificateOrder{Challenges: map[string]string{"token": "response"}})
	expect("a challenge", "a[response] /=web 10.0.0.1:80")
	certify(&clusterpb.Certificate{Pem: []byte("issued")}, nil)
	w.setRoutes("api", &clusterpb.Route{Host: "a", Path: "/api", Port: 80})
	api, _ := w.st.Service("api")
	w.apply(state.AutoscaleService(api, &clusterpb.AutoscalePolicy{Max: 1}, 0, ""))
	expect("a certificate, and a service that scales to zero", "a[issued] /api=api? /=web 10.0.0.1:80")
	w.apply(state.SetDesired("t", lifecycle.Shutdown, ""))
	expect("a stopping task", "a[issued] /api=api? /=web b[two] /=web")
	w.apply(state.DeleteService("web"), state.DeleteService("api"))
	expect("removed services", "-a -b")
}

// TestCostOfRouteChange compares the allocations of one change, from the state machine to the message, between a small
// and a large cluster.
func TestCostOfRouteChange(t *testing.T) {
	cost := func(services int) float64 {
		w := newWorld(t, addNode("n1")...)
		for i := range services {
			var routes []*clusterpb.Route
			for j := range 50 {
				routes = append(routes, &clusterpb.Route{Host: fmt.Sprintf("h%d.s%d.org", j, i), Port: 80})
			}
			w.setRoutes(fmt.Sprint("s", i), routes...)
		}
		if got := len(w.send("n1").GetHosts()); got != 50*services {
			t.Fatalf("the full set has %d hosts", got)
		}
		route := &clusterpb.Route{Host: "new.org"}
		return testing.AllocsPerRun(20, func() {
			route.Port++
			w.setRoutes("new", proto.CloneOf(route))
			if a := w.send("n1"); len(a.GetHosts()) != 1 {
				t.Fatalf("sent %s", hostsText(a))
			}
		})
	}
	if small, large := cost(2), cost(100); large > 1.5*small {
		t.Errorf("a change takes %.0f allocations with 100 routes, and %.0f with 5,000", small, large)
	}
}

// TestSecretIsServedUntilItsReplacement changes a route from tls=SECRET to tls=auto, and removes the secret.
func TestSecretIsServedUntilItsReplacement(t *testing.T) {
	const repaired = "-----END A-----\n-----BEGIN B-----\n"
	for stateFormat, interim := range map[uint32]string{format.Third: "", format.Fourth: repaired} {
		w := newWorld(t, addNode("n1")...)
		w.apply(state.RaiseFormat(stateFormat, nil))
		expect := func(step, want string) {
			t.Helper()
			if got := hostsText(w.plan.Set("n1").Full()); got != "a["+want+"] /=web" {
				t.Errorf("format %d, %s: the plan has %q, want %q", stateFormat, step, got, want)
			}
		}
		w.apply(state.PutFile(&raftpb.PutFile{Id: "f", Spec: &clusterpb.FileSpec{Kind: file.Secret, Name: "pair"}, Content: []byte("-----END A----------BEGIN B-----")}))
		w.setRoutes("web", &clusterpb.Route{Host: "a", Port: 80, Tls: clusterpb.Route_TLS_SECRET, Secret: "pair"})
		expect("tls=SECRET", repaired)
		w.setRoutes("web", &clusterpb.Route{Host: "a", Port: 80})
		w.apply(state.DeleteFile("f"))
		expect("tls=auto", interim)
		w.setRoutes("web", &clusterpb.Route{Host: "a", Port: 80, Tls: clusterpb.Route_TLS_OFF})
		w.setRoutes("web", &clusterpb.Route{Host: "a", Port: 80})
		expect("tls=auto after tls=off", "")
	}
}
