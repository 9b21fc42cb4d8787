package worker

import (
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/sharded"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/worker/state"
	"github.com/muster/muster/worker/task"
)

func TestApply(t *testing.T) {
	first := &dispatchpb.Assignments{
		Index: 5, Full: true, Tasks: assigned("a", "b"), MeshDigest: []byte{1},
		Peers: []*dispatchpb.Peer{{Id: "n2"}}, Ports: []*dispatchpb.MeshPort{{Protocol: 1, Published: 80}},
	}
	tests := map[string]struct {
		message  *dispatchpb.Assignments
		tasks    string
		gone     string
		peers    string
		rejected bool
	}{
		"delta": {
			&dispatchpb.Assignments{Index: 7, Base: 5, Tasks: assigned("c"), GoneTasks: []string{"a"}, Peers: []*dispatchpb.Peer{{Id: "n3"}}},
			"b c", "a", "n2 n3", false,
		},
		"second full set":       {&dispatchpb.Assignments{Index: 3, Full: true, Tasks: assigned("b")}, "b", "a", "", false},
		"resumed mesh":          {&dispatchpb.Assignments{Index: 7, Full: true, MeshBase: []byte{1}, Tasks: assigned("b")}, "b", "a", "n2", false},
		"resumed other mesh":    {&dispatchpb.Assignments{Index: 7, Full: true, MeshBase: []byte{2}}, "", "", "", true},
		"delta with wrong base": {&dispatchpb.Assignments{Index: 7, Base: 6}, "", "", "", true},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			h, _, err := restoreDesired("n1", &state.Saved{Tasks: map[string]*dispatchpb.TaskAssignment{}}).apply(first)
			if err != nil {
				t.Fatal(err)
			}
			next, gone, err := h.apply(tt.message)
			if tt.rejected {
				if !errdefs.IsFailedPrecondition(err) {
					t.Fatalf("err %v, want failed precondition", err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			keys := func(m map[string]*dispatchpb.TaskAssignment) string {
				return strings.Join(slices.Sorted(maps.Keys(m)), " ")
			}
			if got := keys(next.tasks); got != tt.tasks || strings.Join(gone, " ") != tt.gone {
				t.Errorf("tasks %q, gone %q, want %q and %q", got, gone, tt.tasks, tt.gone)
			}
			if got := strings.Join(slices.Sorted(maps.Keys(next.peers)), " "); got != tt.peers {
				t.Errorf("peers %q, want %q", got, tt.peers)
			}
			if keys(h.tasks) != "a b" || len(h.peers) != 1 {
				t.Error("the previous state was modified")
			}
		})
	}
}

// The state that a daemon loads after a restart equals the state that it had in memory before the restart.
func TestSavedStateMatchesInMemoryState(t *testing.T) {
	db, err := state.Open(filepath.Join(t.TempDir(), "worker.db"), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	h := restoreDesired("n1", &state.Saved{})
	for i, a := range []*dispatchpb.Assignments{
		{
			Index: 5, Full: true, Tasks: assigned("a", "b"), Peers: []*dispatchpb.Peer{{Id: "n2"}, {Id: "n3"}},
			Ports:    []*dispatchpb.MeshPort{{Protocol: 1, Published: 80}, {Protocol: 2, Published: 80}},
			Services: []*dispatchpb.MeshService{{ServiceId: "web", NetworkId: "x1"}, {ServiceId: "web", NetworkId: "x2"}},
			Settings: &dispatchpb.Settings{SelfIndex: 1},
		},
		{
			Index: 6, Base: 5, Tasks: assigned("b", "c"), GoneTasks: []string{"a"}, GonePeers: []string{"n2"},
			Peers:        []*dispatchpb.Peer{{Id: "n3", Index: 3}},
			Ports:        []*dispatchpb.MeshPort{{Protocol: 1, Published: 80, ServiceId: "web"}},
			GonePorts:    []*dispatchpb.MeshPort{{Protocol: 2, Published: 80}},
			Services:     []*dispatchpb.MeshService{{ServiceId: "web", NetworkId: "x2", Virtual: []string{"10.2.0.9"}}},
			GoneServices: []*dispatchpb.MeshService{{ServiceId: "web", NetworkId: "x1"}},
			Settings:     &dispatchpb.Settings{SelfIndex: 2},
		},
		{Index: 6, Base: 6, Tasks: assigned("c"), GoneTasks: []string{"c"}, Settings: &dispatchpb.Settings{SelfIndex: 2}, MeshDigest: []byte{1}},
		{Index: 8, Full: true, MeshBase: []byte{1}, Tasks: assigned("e"), Settings: &dispatchpb.Settings{SelfIndex: 2}},
		{Index: 9, Full: true, Tasks: assigned("d"), Settings: &dispatchpb.Settings{SelfIndex: 3}},
	} {
		if h, _, err = h.apply(a); err != nil {
			t.Fatal(err)
		}
		if err := db.Apply(a); err != nil {
			t.Fatal(err)
		}
		saved, err := db.Load()
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(h, restoreDesired("n1", saved), cmp.AllowUnexported(desiredState{}, service{}, peer{}), cmpopts.IgnoreFields(desiredState{}, "index", "endpointsIndex", "meshDigest"),
			cmp.Transformer("services", sharded.Map[*service].Values), cmp.Transformer("virtual", sharded.Map[ingress.Service].Values),
			cmp.Transformer("hosts", sharded.Map[*dispatchpb.MeshHost].Values),
			cmpopts.EquateComparable(netip.Addr{}, routeCounts{}), protocmp.Transform()); diff != "" {
			t.Errorf("after message %d (-in memory +restored):\n%s", i, diff)
		}
	}
}

func assigned(ids ...string) (list []*dispatchpb.TaskAssignment) {
	for _, id := range ids {
		list = append(list, &dispatchpb.TaskAssignment{Task: &clusterpb.Task{Id: id}})
	}
	return list
}

// TestWantPorts checks which endpoints are programmed in the kernel, depending on the local state
// of task t1.
func TestWantPorts(t *testing.T) {
	h := &desiredState{
		settings: &dispatchpb.Settings{SelfIndex: 1},
		ports: map[port.Key]*dispatchpb.MeshPort{{Protocol: 1, Number: 80}: {Protocol: 1, Published: 80, Endpoints: []*dispatchpb.MeshEndpoint{
			{TaskId: "t1", NodeId: "n1", Addresses: []string{"10.0.0.1", "fd00::1"}, Target: 8080},
			{TaskId: "t2", NodeId: "n2", Addresses: []string{"10.0.0.2"}, Target: 8080},
		}}},
	}
	snapshot := func(serving bool, host ...*clusterpb.Port) map[string]task.Snapshot {
		return map[string]task.Snapshot{"t1": {
			Task: &clusterpb.Task{Id: "t1", Attachments: []*clusterpb.Attachment{{NetworkId: "ingress", Addresses: []string{"10.0.0.1"}}}}, Serving: serving, Status: &clusterpb.TaskStatus{HostPorts: host},
		}}
	}
	udp := &clusterpb.Port{Protocol: clusterpb.Port_PROTOCOL_UDP, Mode: clusterpb.Port_MODE_HOST, Published: 53, Target: 5353}
	tests := map[string]struct {
		tasks map[string]task.Snapshot
		want  string
	}{
		"serving":                   {snapshot(true), "tcp/80:10.0.0.1:8080,[fd00::1]:8080,10.0.0.2:8080"},
		"stopping":                  {snapshot(false), "tcp/80:10.0.0.2:8080"},
		"task unknown to this node": {nil, "tcp/80:10.0.0.2:8080"},
		"host port":                 {snapshot(true, udp), "tcp/80:10.0.0.1:8080,[fd00::1]:8080,10.0.0.2:8080 host udp/53:10.0.0.1:5353"},
		"host port while stopping":  {snapshot(false, udp), "tcp/80:10.0.0.2:8080"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if got := format(wantOf(h, tt.tasks, "n1", "192.0.2.1").Ports); got != tt.want {
				t.Errorf("ports %q, want %q", got, tt.want)
			}
		})
	}
	if w := wantOf(&desiredState{}, nil, "n1", "192.0.2.1"); w != nil {
		t.Errorf("desired state before any assignment = %v, want nil", w)
	}
	if w := wantOf(&desiredState{settings: &dispatchpb.Settings{}}, nil, "n1", "192.0.2.1"); w != nil {
		t.Errorf("desired state of a removed node = %v, want nil", w)
	}
}

// TestWantPortRestrictions checks that a port's bind address and allow list reach the kernel, for both
// ingress and host ports.
func TestWantPortRestrictions(t *testing.T) {
	h := &desiredState{settings: &dispatchpb.Settings{SelfIndex: 1}, ports: map[port.Key]*dispatchpb.MeshPort{
		port.TCP(80): {Protocol: 1, Published: 80, HostIp: "10.0.0.5", Allow: []string{"10.0.0.0/8"}},
	}}
	w := wantOf(h, map[string]task.Snapshot{"t1": {Serving: true, Task: &clusterpb.Task{}, Status: &clusterpb.TaskStatus{HostPorts: []*clusterpb.Port{
		{Protocol: clusterpb.Port_PROTOCOL_SCTP, Published: 90, HostIp: "::", Allow: []string{"fd00::/8"}},
	}}}}, "n1", "192.0.2.1")
	var got []string
	for _, p := range w.Ports {
		got = append(got, fmt.Sprintf("%d/%d at %s from %v", p.Published, p.Protocol, p.At, p.Allow))
	}
	if want := []string{"80/6 at 10.0.0.5/32 from [10.0.0.0/8]", "90/132 at ::/0 from [fd00::/8]"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// TestNetworkPolicyLifetime checks that a task's network policy is programmed before the task is attached and removed
// after the task exits. A task whose service is gone accepts no new connections, even after the managers have deleted
// the task.
func TestNetworkPolicyLifetime(t *testing.T) {
	attachments := func(ip string) []*clusterpb.Attachment {
		return []*clusterpb.Attachment{{NetworkId: "ingress", Addresses: []string{"10.0.0.1"}}, {NetworkId: "x1", Addresses: []string{ip}}, {NetworkId: "x2", Addresses: []string{"10.2.0.1"}}}
	}
	h, _, err := restoreDesired("n1", &state.Saved{}).apply(&dispatchpb.Assignments{
		Full: true, Settings: &dispatchpb.Settings{SelfIndex: 1},
		Tasks: []*dispatchpb.TaskAssignment{
			{Task: &clusterpb.Task{Id: "t1", ServiceId: "db", Attachments: attachments("10.1.0.1")}},
			{Task: &clusterpb.Task{Id: "t2", ServiceId: "db", Attachments: attachments("10.1.0.2"), Status: &clusterpb.TaskStatus{State: lifecycle.Failed}}},
			{Task: &clusterpb.Task{Id: "t3", ServiceId: "web", Attachments: attachments("10.1.0.3")}},
		},
		Services: []*dispatchpb.MeshService{
			{ServiceId: "db", NetworkId: "x1", Guarded: true, Callers: []*dispatchpb.MeshCaller{{Prefixes: []string{"10.1.0.1/32"}}, {Prefixes: []string{"10.1.0.3/32"}, Port: 6379, Protocol: 1}}},
			{ServiceId: "db", NetworkId: "x2"},
			{ServiceId: "web", NetworkId: "x1"},
			{ServiceId: "web", NetworkId: "x2"},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	running, ended := &clusterpb.TaskStatus{State: lifecycle.Running}, &clusterpb.TaskStatus{State: lifecycle.Shutdown}
	tasks := map[string]task.Snapshot{
		"t4": {Attached: true, Status: running, Task: &clusterpb.Task{Id: "t4", ServiceId: "gone", Attachments: attachments("10.1.0.4")[:2]}},
		"t5": {Attached: true, Status: ended, Task: &clusterpb.Task{Id: "t5", ServiceId: "gone", Attachments: attachments("10.1.0.5")}},
	}
	want := "[{[10.1.0.1] [{[10.1.0.1/32] {0 0} 0} {[10.1.0.3/32] {6 6379} 0}]} {[10.1.0.4] []}]"
	if got := fmt.Sprint(wantOf(h, tasks, "n1", "192.0.2.1").Guards); got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

// TestWantServices checks the endpoints behind the VIPs of service web, depending on the local
// state of task t1.
func TestWantServices(t *testing.T) {
	h, _, err := restoreDesired("n1", &state.Saved{}).apply(&dispatchpb.Assignments{
		Full: true, Settings: &dispatchpb.Settings{SelfIndex: 1},
		Tasks: []*dispatchpb.TaskAssignment{{Task: &clusterpb.Task{Id: "t1", ServiceId: "web", Attachments: []*clusterpb.Attachment{{NetworkId: "ingress"}, {NetworkId: "x1"}}}}},
		Services: []*dispatchpb.MeshService{
			{ServiceId: "web", NetworkId: "x1", Virtual: []string{"10.1.0.9", "fd01::9"}, Endpoints: []*dispatchpb.ServiceEndpoint{
				{TaskId: "t1", NodeId: "n1", Addresses: []string{"10.1.0.1", "fd01::1"}},
				{TaskId: "t2", NodeId: "n2", Addresses: []string{"10.1.0.2", "fd01::2"}},
			}},
			{ServiceId: "web", NetworkId: "x2", Endpoints: []*dispatchpb.ServiceEndpoint{{TaskId: "t2", NodeId: "n2", Addresses: []string{"10.2.0.2"}}}},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	tests := map[string]struct {
		tasks map[string]task.Snapshot
		want  string
	}{
		"serving":                   {map[string]task.Snapshot{"t1": {Task: &clusterpb.Task{}, Serving: true}}, "[{x1 [10.1.0.9 fd01::9] [10.1.0.1 fd01::1 10.1.0.2 fd01::2]  [] false}]"},
		"stopping":                  {map[string]task.Snapshot{"t1": {Task: &clusterpb.Task{}}}, "[{x1 [10.1.0.9 fd01::9] [10.1.0.2 fd01::2]  [] false}]"},
		"task unknown to this node": {nil, "[{x1 [10.1.0.9 fd01::9] [10.1.0.2 fd01::2]  [] false}]"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if got := fmt.Sprint(wantOf(h, tt.tasks, "n1", "192.0.2.1").Services.Values()); got != tt.want {
				t.Errorf("%s, want %s", got, tt.want)
			}
			if n := len(h.services.Get("web/x1").GetEndpoints()); n != 2 {
				t.Errorf("the stored service now has %d endpoints, want 2", n)
			}
		})
	}
}

func TestWantNetworks(t *testing.T) {
	both := []*clusterpb.Attachment{
		{NetworkId: "x1", Addresses: []string{"10.1.0.1"}}, {NetworkId: "ingress", Addresses: []string{"10.0.0.1", "fd00::1"}},
	}
	h := &desiredState{
		settings: &dispatchpb.Settings{SelfIndex: 1, Networks: []*dispatchpb.Network{
			{Id: "ingress", Subnets: []string{"10.0.0.0/16", "fd00::/64"}},
			{Id: "x1", Name: "vault", Subnets: []string{"10.1.0.0/16"}, Internal: true, Encrypted: true},
			{Id: "x2", Subnets: []string{"10.2.0.0/16"}, Options: map[string]string{"host-access": ""}},
		}},
		peers: map[string]*peer{"n2": newPeer(&dispatchpb.Peer{
			Id: "n2", Index: 2, DataAddr: "192.0.2.2", Addresses: []string{"198.51.100.2", "2001:db8::2"}, Attachments: both, WireguardKey: []byte{31: 2},
		})},
	}
	host := &clusterpb.Port{Protocol: clusterpb.Port_PROTOCOL_TCP, Published: 80, Target: 8080}
	own := task.Snapshot{
		Task: &clusterpb.Task{Id: "t1", Attachments: both}, Attached: true, Serving: true,
		Status: &clusterpb.TaskStatus{HostPorts: []*clusterpb.Port{host}},
	}
	w := wantOf(h, map[string]task.Snapshot{"t1": own}, "n1", "192.0.2.1")
	networks := []ingress.Network{
		{ID: "ingress", Ingress: true, Subnets: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/16"), netip.MustParsePrefix("fd00::/64")}},
		{ID: "x1", Name: "vault", Subnets: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/16")}, Internal: true, Encrypted: true},
		{ID: "x2", Subnets: []netip.Prefix{netip.MustParsePrefix("10.2.0.0/16")}, HostAccess: true},
	}
	attachments := []ingress.Attachment{
		{Network: "x1", Addrs: []netip.Addr{netip.MustParseAddr("10.1.0.1")}},
		{Network: "ingress", Addrs: []netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("fd00::1")}},
	}
	opts := cmpopts.EquateComparable(netip.Addr{}, netip.Prefix{})
	if d := cmp.Diff(networks, w.Networks, opts); d != "" {
		t.Errorf("networks (-want +got):\n%s", d)
	}
	if d := cmp.Diff(attachments, w.Tasks[0].Attachments, opts); d != "" {
		t.Errorf("the task's attachments (-want +got):\n%s", d)
	}
	if d := cmp.Diff(attachments, w.Nodes[0].Attachments, opts); d != "" {
		t.Errorf("the other node's attachments (-want +got):\n%s", d)
	}
	further := []netip.Addr{netip.MustParseAddr("198.51.100.2"), netip.MustParseAddr("2001:db8::2")}
	if d := cmp.Diff(further, w.Nodes[0].Addrs, opts); d != "" {
		t.Errorf("the other node's additional addresses (-want +got):\n%s", d)
	}
	if w.Nodes[0].Key != [32]byte{31: 2} || w.EncryptedPort != port.Wireguard {
		t.Errorf("the other node's key is %x, its port %d", w.Nodes[0].Key, w.EncryptedPort)
	}
	if got := format(w.Ports); got != "host tcp/80:10.0.0.1:8080,[fd00::1]:8080" {
		t.Errorf("a host port routes to %q", got)
	}
}

func format(ports []ingress.Port) string {
	var list []string
	for _, p := range ports {
		var on []string
		for _, e := range p.Endpoints {
			if e.Addr4.IsValid() {
				on = append(on, e.Addr4.String())
			}
			if e.Addr6.IsValid() {
				on = append(on, e.Addr6.String())
			}
		}
		s := map[byte]string{6: "tcp", 17: "udp"}[p.Protocol] + "/" + (map[uint16]string{80: "80", 53: "53"})[p.Published] + ":" + strings.Join(on, ",")
		if p.HostMode {
			s = "host " + s
		}
		list = append(list, s)
	}
	return strings.Join(list, " ")
}

func TestHostPorts(t *testing.T) {
	published := func(number uint32, mode clusterpb.Port_Mode) *clusterpb.Port {
		return &clusterpb.Port{Protocol: clusterpb.Port_PROTOCOL_TCP, Published: number, Target: 80, Mode: mode}
	}
	host := clusterpb.Port_MODE_HOST
	other := func(s clusterpb.TaskState, number uint32) map[string]task.Snapshot {
		return map[string]task.Snapshot{"o": {Status: &clusterpb.TaskStatus{State: s, HostPorts: []*clusterpb.Port{published(number, host)}}}}
	}
	tests := map[string]struct {
		ports []*clusterpb.Port
		tasks map[string]task.Snapshot
		want  []uint32
		taken bool
	}{
		"skips the node's own ports":         {[]*clusterpb.Port{published(0, host), published(0, host), published(0, host)}, nil, []uint32{49153, 49155, 49158}, false},
		"conflicts with the node's own port": {[]*clusterpb.Port{published(49156, host)}, nil, nil, true},
		"requested port":                     {[]*clusterpb.Port{published(90, host), published(80, clusterpb.Port_MODE_INGRESS)}, nil, []uint32{90}, false},
		"chosen automatically":               {[]*clusterpb.Port{published(0, host), published(0, host)}, nil, []uint32{49153, 49155}, false},
		"skips ports of other tasks":         {[]*clusterpb.Port{published(0, host)}, other(lifecycle.Running, 49153), []uint32{49155}, false},
		"port of a finished task":            {[]*clusterpb.Port{published(90, host)}, other(lifecycle.Failed, 90), []uint32{90}, false},
		"port used by another task":          {[]*clusterpb.Port{published(90, host)}, other(lifecycle.Running, 90), nil, true},
		"same port requested twice":          {[]*clusterpb.Port{published(90, host), published(90, host)}, nil, nil, true},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			got, err := chooseHostPorts(&clusterpb.Task{Id: "t", Ports: tt.ports}, tt.tasks, map[port.Key]*dispatchpb.MeshPort{{Protocol: 1, Number: 49154}: {}},
				[]port.Key{port.TCP(49156), port.TCP(49157), port.UDP(49158), port.UDP(49155)})
			if errdefs.IsAlreadyExists(err) != tt.taken || (err != nil) != tt.taken {
				t.Fatalf("err %v, want taken %v", err, tt.taken)
			}
			var published []uint32
			for _, p := range got {
				published = append(published, p.GetPublished())
			}
			if d := cmp.Diff(tt.want, published, cmpopts.EquateEmpty()); d != "" {
				t.Errorf("ports (-want +got):\n%s", d)
			}
		})
	}
}
