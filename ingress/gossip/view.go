package gossip

import (
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/muster/muster/internal/wait"
)

// Liveness is a node's state according to gossip.
type Liveness int

// The states of a node.
const (
	// Alive means that the node responds.
	Alive Liveness = iota
	// Suspect means that the node just failed this node's direct and indirect probes.
	Suspect
	// Dead means that the node did not refute the suspicion in time.
	Dead
	// Left means that the node announced a graceful leave.
	Left
)

// String returns the name of the state.
func (l Liveness) String() string {
	switch l {
	case Alive:
		return "alive"
	case Suspect:
		return "suspect"
	case Dead:
		return "dead"
	case Left:
		return "left"
	}
	return "unknown"
}

// Member is a node as gossip sees it.
type Member struct {
	Liveness Liveness
	Since    time.Time // when this node observed the state change
	Addr     string    // gossip address, HOST:PORT
	Meta     []byte
	leaving  bool // the node announced that it is leaving
}

// view stores the membership events from memberlist. Its methods are called with memberlist's locks held and never call
// back into memberlist.
type view struct {
	changed wait.Signal

	mu    sync.Mutex
	nodes map[string]Member
}

func newView() *view {
	return &view{changed: wait.NewSignal(), nodes: make(map[string]Member)}
}

// set changes the state of a node if its current state is in from, or unconditionally if from is
// empty.
func (v *view) set(id string, to Liveness, from ...Liveness) {
	v.mu.Lock()
	defer v.mu.Unlock()
	m, known := v.nodes[id]
	if len(from) > 0 && (!known || !slices.Contains(from, m.Liveness)) || known && m.Liveness == to {
		return
	}
	m.Liveness, m.Since = to, time.Now()
	v.nodes[id] = m
	v.notifyLocked()
}

func (v *view) learn(n *memberlist.Node) {
	v.mu.Lock()
	defer v.mu.Unlock()
	m := v.nodes[n.Name]
	m.Addr = net.JoinHostPort(n.Addr.String(), strconv.Itoa(int(n.Port)))
	if len(n.Meta) > 0 {
		m.leaving, m.Meta = n.Meta[0] == leaving, slices.Clone(n.Meta[1:])
	}
	if m.Since.IsZero() {
		m.Since = time.Now()
	}
	v.nodes[n.Name] = m
	v.notifyLocked()
}

func (v *view) notifyLocked() {
	v.changed.Notify()
}

// NotifyJoin is called by memberlist when a node becomes alive.
func (v *view) NotifyJoin(n *memberlist.Node) {
	v.learn(n)
	v.set(n.Name, Alive)
}

// NotifyUpdate is called by memberlist when a node's address or metadata changed.
func (v *view) NotifyUpdate(n *memberlist.Node) { v.learn(n) }

// NotifyLeave is called by memberlist when a node is dead or has left. Only the node's metadata
// distinguishes the two cases.
func (v *view) NotifyLeave(n *memberlist.Node) {
	v.learn(n)
	if v.members()[n.Name].leaving {
		v.set(n.Name, Left)
	} else {
		v.set(n.Name, Dead)
	}
}

// AckPayload is required of a memberlist ping delegate. It returns no payload.
func (v *view) AckPayload() []byte { return nil }

// NotifyPingComplete is called by memberlist when a node responds to this node's ping.
func (v *view) NotifyPingComplete(n *memberlist.Node, _ time.Duration, _ []byte) {
	v.set(n.Name, Alive, Suspect)
}

// suspect is called when a node fails to respond.
func (v *view) suspect(id string) { v.set(id, Suspect, Alive) }

func (v *view) members() map[string]Member {
	v.mu.Lock()
	defer v.mu.Unlock()
	return maps.Clone(v.nodes)
}

// addresses returns the addresses of the live members.
func (v *view) addresses() map[string]bool {
	alive := make(map[string]bool)
	for _, m := range v.members() {
		if m.Liveness == Alive {
			alive[m.Addr] = true
		}
	}
	return alive
}

// isOnlyMember reports whether this node is the only live member.
func (v *view) isOnlyMember() bool { return len(v.addresses()) <= 1 }
