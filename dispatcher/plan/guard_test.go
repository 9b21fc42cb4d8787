package plan

import (
	"fmt"
	"slices"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// TestGuards follows the authentication of a service's routes through the changes of its secret and its server.
func TestGuards(t *testing.T) {
	w := newWorld(t, slices.Concat(addNode("n1"), addNode("n2"))...)
	w.send("n1")
	expect := func(step, want string) {
		t.Helper()
		w.send("n1")
		for _, p := range []*Plan{w.plan, First(w.st, w.st.Index)} {
			got := ""
			for _, h := range p.Set("n1").Full().GetHosts() {
				first, r := h.GetRoutes()[0], h.GetRoutes()[len(h.GetRoutes())-1]
				got += fmt.Sprintf("%s%s%v%v%v", h.GetName(), h.GetPasswords()["users"], first.GetRoute().GetAllow(), r.GetRoute().GetAllow(), r.GetGuard().GetIdentityHeaders())
				for _, e := range r.GetGuard().GetServer().GetEndpoints() {
					got += fmt.Sprintf("%s:%d", e.GetAddresses()[0], e.GetTarget())
				}
				got += " "
			}
			if got != want {
				t.Errorf("%s: the plan has %q, want %q", step, got, want)
			}
		}
	}
	putSecret := func(content string) {
		old, _ := w.st.File("f")
		w.apply(state.PutFile(&raftpb.PutFile{Id: "f", Version: old.GetVersion(), Spec: &clusterpb.FileSpec{Kind: file.Secret, Name: "users"}, Content: []byte(content)}))
	}
	// An older proxy applies the first route's list, which must reject every client on every host of the service.
	const closed = "[255.255.255.255/32]"
	open := &clusterpb.Route{Host: "b", Port: 80, Allow: []string{"10.0.0.0/8"}}

	putSecret("1")
	w.setRoutes("web", open)
	expect("no authentication", "b[10.0.0.0/8][10.0.0.0/8][] ")
	w.setRoutes("web", open, &clusterpb.Route{Host: "a", Port: 80, BasicAuth: "users"})
	expect("basic authentication", "a1"+closed+"[][] b"+closed+"[10.0.0.0/8][] ")
	putSecret("2")
	expect("new passwords", "a2"+closed+"[][] b"+closed+"[10.0.0.0/8][] ")

	w.setRoutes("web", open, &clusterpb.Route{Host: "a", Port: 80, ForwardAuth: "http://login:9091/", AuthHeaders: []string{"remote-user", "Authorization"}})
	a, b := "a"+closed+"[][Remote-User]", " b"+closed+"[10.0.0.0/8][Remote-User] "
	expect("a missing server", a+b)
	w.setRoutes("login")
	w.apply(addTask("t", "login", 0), state.AssignTask("t", "n2", storetest.Attached("10.0.0.1")))
	expect("a server without a running task", a+b)
	w.apply(taskIs("t", lifecycle.Running))
	expect("a running server", a+"10.0.0.1:9091"+b)
	w.apply(state.DeleteService("login"))
	expect("a removed server", a+b)
	w.setRoutes("web", open)
	expect("authentication removed", "b[10.0.0.0/8][10.0.0.0/8][] ")

	for _, tt := range [][2]string{{"192.0.2.0/24", "[10.0.0.0/8]"}, {"10.1.0.0/16", closed}} {
		w.apply(state.PutClusterSpec(w.st.Cluster().GetVersion(), &clusterpb.ClusterSpec{TrustedProxies: tt[:1]}))
		expect("the trusted proxy "+tt[0], "b"+tt[1]+"[10.0.0.0/8][] ")
	}
}
