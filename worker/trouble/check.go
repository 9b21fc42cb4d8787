package trouble

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

const (
	// Period is the default interval between the probes of a check, and the longest interval before a first failure
	// is confirmed.
	Period = 5 * time.Second
	// Timeout limits one probe.
	Timeout = 3 * time.Second
	// grace is the extra time after a timeout in which a probe can still return its own, more specific error.
	grace = 500 * time.Millisecond
)

// warningTimeouts is how many consecutive probes of a warning must time out before that is reported. Fewer timeouts
// only show that the host is busy.
const warningTimeouts = 6

var errHung = fmt.Errorf("has not responded for %s", Timeout)

// Occasion is a set of commands that need the current result of a check.
type Occasion uint8

const (
	// Status is "info" and any other read of the node's status. Its checks must do no I/O.
	Status Occasion = 1 << iota
	// Doctor is "node doctor", "why", "swarm init" and "swarm join".
	Doctor
	// Bridge is a command that connects a container or a build step to a bridge network.
	Bridge
	// Any is every occasion.
	Any = Status | Doctor | Bridge
)

// Check probes one dependency of the node.
type Check struct {
	// Name identifies the dependency, such as "containerd".
	Name string
	// Look probes the dependency and returns an error if it is unhealthy. No new probe starts while one runs. Each
	// *finding.Error and *ingress.Finding in a joined error is a separate failure.
	Look func(ctx context.Context) error
	// Period is the probe interval; the package constant Period if zero.
	Period time.Duration
	// Warning is true if the node keeps working despite a failure, possibly degraded.
	Warning bool
	// Cause classifies an error that has no cause of its own. It is unset if there is no specific cause.
	Cause whypb.Cause
	// Severity applies to an error that has no evidence of its own. If it is unset, a warning has that of its cause.
	Severity clusterpb.Finding_Severity
	// Before selects the check for [Watch.Recheck]. Set it only if a single failure is conclusive.
	Before Occasion
	// Incidental is true if a failure does not explain the failure of a service, although others with its cause may.
	Incidental bool
}

// monitor is a check with its results. Watch.mu guards the results.
type monitor struct {
	Check
	busy chan struct{} // holds a token while Look runs

	// failures are the result of the last probe. They are reported only once confirmed.
	failures  []Failure
	confirmed bool
	timeouts  int // consecutive
}

// probe calls Look in its own goroutine, because a hung disk or kernel call cannot be canceled.
func (m *monitor) probe(ctx context.Context) error {
	waiting, stop := context.WithTimeout(ctx, Timeout+grace)
	defer stop()
	select {
	case m.busy <- struct{}{}:
	case <-waiting.Done():
		return errHung
	}
	done := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(ctx, Timeout)
		defer cancel()
		done <- m.Look(ctx)
		<-m.busy
	}()
	select {
	case err := <-done:
		return err
	case <-waiting.Done():
		return errHung
	}
}

// awaitIdle gives a running Look the time to remove its temporary devices and firewall rules.
func (m *monitor) awaitIdle() {
	select {
	case m.busy <- struct{}{}:
		<-m.busy
	case <-time.After(Timeout):
	}
}

func (m *monitor) reported() []Failure {
	if !m.confirmed {
		return nil
	}
	return m.failures
}

func (m *monitor) update(err error, conclusive bool) {
	m.timeouts++
	if !errors.Is(err, errHung) {
		m.timeouts = 0
	} else if m.Warning && m.timeouts < warningTimeouts {
		return
	}
	previous, errs := m.failures, split(err)
	m.failures, m.confirmed = nil, conclusive || len(previous) > 0
	severity := func(err error) int { return int(Failure{Check: m.Check, Err: err}.severity()) }
	if len(errs) > maxFailures { // standing warnings must not displace an error
		slices.SortStableFunc(errs, func(a, b error) int { return severity(b) - severity(a) })
	}
	for _, one := range errs[:min(len(errs), maxFailures)] {
		f := Failure{Check: m.Check, Err: one, Since: time.Now()}
		if i := slices.IndexFunc(previous, f.continues); i >= 0 {
			f.Since = previous[i].Since
		}
		m.failures = append(m.failures, f)
	}
}
