package worker

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	stateformat "github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/lifecycle"
)

// probes implements Paths for the peer n2.
type probes struct {
	changed  wait.Signal
	mu       sync.Mutex
	isSilent bool
}

func (p *probes) Changed() <-chan struct{} { return p.changed }

func (p *probes) Unreachable() ingress.Unreachable {
	p.mu.Lock()
	defer p.mu.Unlock()
	return ingress.Unreachable{Silent: map[string]bool{"n2": p.isSilent}}
}

// staleMachine is the manager n1 with the peer n2, which has the only endpoint of a port.
type staleMachine struct {
	*machine
	probes *probes
	// next is the state that the following call of send sends.
	next *dispatchpb.Assignments
	peer *dispatchpb.Peer
}

func withStaleMachine(t *testing.T, f func(*staleMachine)) {
	t.Helper()
	withMachine(t, func(base *machine) {
		m := &staleMachine{machine: base, probes: &probes{changed: wait.NewSignal()}}
		m.stop()
		m.adjust = func(cfg *Config) { cfg.Paths = m.probes }
		m.start()
		m.peer = &dispatchpb.Peer{Id: "n2", Index: 2, DataAddr: "192.0.2.2", Attachments: attached("10.0.9.1")}
		m.next = &dispatchpb.Assignments{
			Peers:    []*dispatchpb.Peer{m.peer},
			Ports:    []*dispatchpb.MeshPort{{Published: 8111, Endpoints: []*dispatchpb.MeshEndpoint{{TaskId: "r1", NodeId: "n2", Addresses: []string{"10.0.9.1"}}}}},
			Settings: &dispatchpb.Settings{SelfIndex: 1, Format: stateformat.Newest, ManagerIds: []string{"n1"}, Managers: []string{"m1"}},
		}
		m.send()
		time.Sleep(time.Minute)
		f(m)
	})
}

func (m *staleMachine) send() {
	m.manager.Assign("n1", proto.CloneOf(m.next))
	m.settle()
}

func (m *staleMachine) markDown() {
	m.peer.StaleSince, m.peer.Down = timestamppb.Now(), true
	m.send()
}

func (m *staleMachine) setSilent(isSilent bool) {
	m.probes.mu.Lock()
	m.probes.isSilent = isSilent
	m.probes.mu.Unlock()
	m.probes.changed.Notify()
	m.settle()
}

// expect compares a summary of the data plane's state for n2.
func (m *staleMachine) expect(step, want string) {
	m.t.Helper()
	w := m.plane.Want()
	var got []string
	add := func(is bool, word string) {
		if is {
			got = append(got, word)
		}
	}
	for _, n := range w.Nodes {
		add(n.ID == "n2" && len(n.Attachments) > 0, "routed")
		add(n.Stale, "stale")
		add(n.Silent, "silent")
		add(len(n.Retired) > 0, "retired")
	}
	add(m.mesh() != "", "endpoint")
	add(len(w.Relayed) > 0, "relayed")
	for _, u := range w.Unknown {
		add(true, fmt.Sprint(u.Addrs))
	}
	if strings.Join(got, " ") != want {
		m.t.Errorf("%s: got %q, want %q", step, strings.Join(got, " "), want)
	}
}

func TestDownPeerServesWhileItResponds(t *testing.T) {
	withStaleMachine(t, func(m *staleMachine) {
		m.markDown()
		m.expect("down", "routed stale endpoint relayed")
		if peers := m.worker.Peers(); len(peers) > 0 {
			m.t.Errorf("gossip and recovery get the down peer: %v", peers)
		}
		m.setSilent(true)
		m.expect("silent", "routed stale silent")
		time.Sleep(lostPeerDrain)
		m.expect("after the drain", "stale silent")
		m.setSilent(false)
		m.expect("its link is back", "routed stale endpoint relayed")

		m.peer.Attachments, m.peer.Retired, m.next.Ports[0].Endpoints = nil, []string{"10.0.9.1"}, nil
		m.send()
		m.expect("its task is given up", "routed stale relayed")
		time.Sleep(lostPeerDrain)
		m.expect("after the drain", "stale retired relayed")

		m.peer.Attachments, m.peer.Retired, m.peer.StaleSince, m.peer.Down = attached("10.0.9.1"), nil, nil, false
		m.setSilent(true) // an outdated result
		m.send()
		m.expect("it returns", "routed stale")
		time.Sleep(returnLinger)
		m.expect("later", "routed")
	})
}

func TestNewerAddressesAreClosedToAStalePeer(t *testing.T) {
	withStaleMachine(t, func(m *staleMachine) {
		allocate := func(task, virtual string) {
			assigned := web(task, lifecycle.Running)
			assigned.AssignedAt = timestamppb.Now()
			m.next.Tasks = append(m.next.Tasks, &dispatchpb.TaskAssignment{Task: assigned})
			m.next.Services = append(m.next.Services, &dispatchpb.MeshService{ServiceId: task, Virtual: []string{virtual}, AllocatedAt: timestamppb.Now()})
			m.next.Settings.Endpoints = append(m.next.Settings.Endpoints, endpointAllocatedNow(task))
			m.send()
		}
		allocate("t1", "10.1.0.1")
		m.markDown()
		allocate("t2", "10.1.0.2")
		const newer = "[10.0.0.2 10.1.0.2 10.2.0.2]"
		m.expect("down", "routed stale endpoint relayed "+newer)

		m.stop()
		m.stopped()
		m.start()
		m.expect("restarted without a leader", "routed stale endpoint "+newer)
		m.startTerm()
		time.Sleep(10 * time.Second)

		m.peer.StaleSince, m.peer.Down = nil, false
		m.send()
		m.expect("it returns", "routed stale endpoint "+newer)
		time.Sleep(guardLinger)
		m.expect("it has applied its update", "routed stale endpoint")
	})
}

func endpointAllocatedNow(task string) *clusterpb.NodeEndpoint {
	return &clusterpb.NodeEndpoint{Id: "c" + task, Addresses: []string{"10.2.0." + task[1:]}, AllocatedAt: timestamppb.Now()}
}

func TestStoppedPeerIsRelayedOnlyIfItsTablesAreOutdated(t *testing.T) {
	withStaleMachine(t, func(m *staleMachine) {
		m.peer.StaleSince = timestamppb.Now()
		index := m.worker.currentDesired().index
		m.manager.Send("n1", &dispatchpb.Assignments{Base: index, Index: index, Peers: m.next.GetPeers(), Settings: m.next.GetSettings()})
		m.settle()
		m.expect("a restart", "routed endpoint")
		time.Sleep(restartGrace)
		m.expect("a longer stop", "routed stale endpoint")
		m.next.Ports[0].Endpoints[0].Target = 81
		m.send()
		m.expect("a change", "routed stale endpoint relayed")
	})
}

func TestOnlyCurrentManagersRelay(t *testing.T) {
	for name, change := range map[string]func(*staleMachine){
		"worker":       func(m *staleMachine) { m.next.Settings.ManagerIds = nil; m.send() },
		"withdrawn":    func(m *staleMachine) { m.next.Settings.WithdrawnNodes = []string{"n1"}; m.send() },
		"older format": func(m *staleMachine) { m.next.Settings.Format = stateformat.Sixth; m.send() },
		"no quorum": func(m *staleMachine) {
			m.stopped()
			time.Sleep(electionGrace / 2)
			m.expect("during an election", "routed stale endpoint relayed")
			time.Sleep(electionGrace)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withStaleMachine(t, func(m *staleMachine) {
				m.markDown()
				change(m)
				m.expect(name, "routed stale endpoint")
			})
		})
	}
}

// Without a leader, nothing else removes the last endpoints on a dead node, and their connections would hang.
func TestSilentPeerLosesItsEndpointsOnlyWithoutASession(t *testing.T) {
	withStaleMachine(t, func(m *staleMachine) {
		m.setSilent(true)
		m.expect("with a leader", "routed endpoint")
		m.stopped()
		time.Sleep(5 * time.Second)
		m.expect("without a leader", "routed")
		m.setSilent(false)
		m.expect("it responds", "routed endpoint")
	})
}

func TestDownPeerIsOmittedOnceItsHostHasJoinedAgain(t *testing.T) {
	withStaleMachine(t, func(m *staleMachine) {
		m.next.Peers = append(m.next.Peers, &dispatchpb.Peer{Id: "n3", Index: 3, DataAddr: m.peer.GetDataAddr()})
		m.markDown()
		m.expect("the same address", "")
	})
}
