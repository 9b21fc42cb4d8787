package cluster

import (
	"context"
	"sync"
	"time"
)

// Condition is what is wrong with a machine. The zero value is a sound one.
type Condition struct {
	// DiskStalls: writes of raft's log, term and vote do not return.
	DiskStalls bool
	// DiskFails: writes of raft's log fail, as on a full disk.
	DiskFails bool
	// DiskDelay is how long each write takes.
	DiskDelay time.Duration

	// Unreached are the machines at which nothing from this one arrives.
	Unreached []*Node
	// Delay is how much longer everything that it sends is under way.
	Delay time.Duration
	// Loss and Duplication are the shares, from 0 to 1, of its raft requests that are lost,
	// or whose answers are, and of those that arrive again up to a second later.
	Loss, Duplication float64

	// Timeslice starves the daemon of CPU: it only runs at multiples of this duration. Its
	// disk writes, and all bytes that it sends or receives, also to and from itself, wait for
	// the next one. Its timers still fire on time, since a test has only one clock.
	Timeslice time.Duration
	// StartDelay is the longest time that each loop of a leader takes to start in a new term.
	StartDelay time.Duration

	// ClockOffset moves the time that it stamps commands with. Its timers, controllers and
	// certificates go by the fake clock, of which a test has only one.
	ClockOffset time.Duration
}

// Faults injects faults into a machine of a cluster with [Config.Faults]. They outlast
// restarts of its daemon.
type Faults struct {
	node *Node
	// writing is held while the log changes, so that a crash finds it between two writes.
	writing sync.Mutex

	mu        sync.Mutex
	condition Condition
	changed   chan struct{} // closed when condition does
}

// Set changes the machine's condition.
func (f *Faults) Set(edit func(*Condition)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	edit(&f.condition)
	close(f.changed)
	f.changed = make(chan struct{})
	out := uplink{delay: f.condition.Delay, timeslice: f.condition.Timeslice}
	for _, n := range f.condition.Unreached {
		out.unreached = append(out.unreached, n.Name)
	}
	w := f.node.cluster.network
	w.rewire(func() { w.uplinks[f.node.Name] = out })
}

// Leads reports whether the machine takes itself for the leader, without asking any other.
func (f *Faults) Leads() bool {
	s := f.node.store()
	return s != nil && s.IsLeader()
}

// HandOver transfers leadership away from the machine, and reports whether that succeeded.
func (f *Faults) HandOver(ctx context.Context) bool {
	s := f.node.store()
	return s != nil && s.TransferLeadership(ctx) == nil
}

// Clear makes the machine sound.
func (f *Faults) Clear() { f.Set(func(c *Condition) { *c = Condition{} }) }

// ResetConnections closes all connections of the machine to others.
func (f *Faults) ResetConnections() { f.node.cluster.network.reset(f.node.Name) }

// LoseEntriesAfter cuts off the log of a manager that is down, as a disk does that only
// pretends to sync. No cluster is expected to survive this.
func (f *Faults) LoseEntriesAfter(index uint64) {
	log := f.node.disk.Log
	last, _ := log.LastIndex() // never fails
	if last > index {
		f.node.cluster.must(log.DeleteRange(index+1, last))
	}
}

func (f *Faults) get() (Condition, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.condition, f.changed
}

func (f *Faults) now() time.Time {
	c, _ := f.get()
	return time.Now().Add(c.ClockOffset)
}

// delayStart waits for a random part of Condition.StartDelay.
func (f *Faults) delayStart() {
	if c, _ := f.get(); c.StartDelay > 0 {
		time.Sleep(time.Duration(f.chance() * float64(c.StartDelay)))
	}
}

// untilScheduled returns how long a daemon with that Condition.Timeslice waits for the CPU.
func untilScheduled(timeslice time.Duration) time.Duration {
	if timeslice == 0 {
		return 0
	}
	return time.Until(time.Now().Truncate(timeslice).Add(timeslice))
}
