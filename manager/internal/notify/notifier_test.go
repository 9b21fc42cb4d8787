package notify

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/manager/internal/findings"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// fixture is a leader with the receiver "ops" and its server, on a fake clock.
type fixture struct {
	*testing.T
	store  *raftstore.Store
	resign func()

	// mu is held by the test, except while time passes.
	mu              sync.Mutex
	current         []*clusterpb.Finding
	unknown         bool
	status          int
	retryAfter      string
	maxFindings     int // per message, if set
	polls, requests int
	received        []string
}

func withFixture(t *testing.T, test func(*fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{T: t, store: storetest.New(t)}
		f.mu.Lock()
		f.propose(state.CreateCluster(&raftpb.CreateCluster{Id: "c1", Format: format.Newest}))
		f.add("ops")
		f.lead()
		defer func() { f.resign() }()
		test(f)
	})
}

func (f *fixture) propose(c *raftpb.Change) {
	f.mu.Unlock()
	defer f.mu.Lock()
	if err := f.store.Propose(f.Context(), c); err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) add(name string) {
	f.propose(state.CreateReceiver(&clusterpb.ReceiverSpec{Name: name}, "http://"+name))
}

func (f *fixture) lead() {
	n := &Notifier{cfg: Config{Store: f.store, Log: slog.New(slog.DiscardHandler)}, transport: f}
	term, cancel := context.WithCancel(f.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = n.Lead(term, f.poll) })
	f.resign = func() {
		f.mu.Unlock()
		defer f.mu.Lock()
		cancel()
		running.Wait()
	}
}

func (f *fixture) poll(context.Context) findings.Snapshot {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.polls++
	unknown := f.unknown
	return findings.Snapshot{Findings: f.current, Unknown: func(*clusterpb.Finding) bool { return unknown }}
}

func (f *fixture) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Host == "hung" {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	var m jsonMessage
	if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.requests++
	if f.maxFindings > 0 && len(m.Findings) > f.maxFindings {
		return &http.Response{StatusCode: http.StatusRequestEntityTooLarge, Body: http.NoBody}, nil
	}
	for _, n := range m.Findings {
		if n.Cause == "unacceptable" {
			return &http.Response{StatusCode: http.StatusBadRequest, Body: http.NoBody}, nil
		}
	}
	if f.status == 0 {
		for _, n := range m.Findings {
			f.received = append(f.received, n.Status+" "+n.Code)
		}
	}
	return &http.Response{StatusCode: cmp.Or(f.status, http.StatusOK), Header: http.Header{"Retry-After": {f.retryAfter}}, Body: http.NoBody}, nil
}

// pass lets time pass with the given findings. A code that ends with "!" is an error.
func (f *fixture) pass(d time.Duration, codes ...string) {
	f.current = nil
	for _, code := range codes {
		severity := finding.SeverityWarning
		if strings.HasSuffix(code, "!") {
			severity = finding.SeverityError
		}
		f.current = append(f.current, &clusterpb.Finding{Code: strings.TrimSuffix(code, "!"), Severity: severity, Cause: code})
	}
	f.mu.Unlock()
	defer f.mu.Lock()
	time.Sleep(d)
	synctest.Wait()
}

func (f *fixture) expect(want ...string) {
	f.Helper()
	if !slices.Equal(f.received, want) {
		f.Fatalf("received %q, want %q", f.received, want)
	}
	f.received = nil
}

func TestStartEscalationAndEndNextToAHungReceiver(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.add("hung")
		f.pass(time.Second, "blip")
		f.pass(5*time.Second, "a")
		f.expect("started a")
		f.pass(5*time.Second, "a!")
		f.expect("started a")
		f.pass(time.Minute, "a")
		f.pass(7 * time.Second)
		f.expect("ended a")
		if r, _ := state.Receiver(f.store.State(), "hung"); r.GetStatus().GetErr() != "no response within 10s" || len(r.GetQueue()) != 3 {
			f.Errorf("the hung receiver is %v", r)
		}
	})
}

func TestNewPartIsSentOnceAndKeepsTheSeverity(t *testing.T) {
	withFixture(t, func(f *fixture) {
		affect := func(severity clusterpb.Finding_Severity, parts ...string) {
			f.current = []*clusterpb.Finding{{Code: "a", Severity: severity, Affected: parts}}
			f.mu.Unlock()
			defer f.mu.Lock()
			time.Sleep(time.Minute)
		}
		affect(finding.SeverityError, "db")
		affect(finding.SeverityWarning, "web")
		f.expect("started a", "started a")
		f.resign()
		f.lead()
		affect(finding.SeverityError, "db", "web")
		f.expect()
	})
}

func TestFlappingBecomesOneFinding(t *testing.T) {
	withFixture(t, func(f *fixture) {
		for range 50 {
			f.pass(10*time.Second, "a")
			f.pass(10 * time.Second)
		}
		f.expect("started a", "ended a", "started a")
		f.pass(flapWindow)
		f.pass(5*time.Second, "a")
		f.pass(7 * time.Second)
		f.expect("ended a", "started a", "ended a")
	})
}

func TestNewLeaderLosesAndRepeatsNothing(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.pass(10*time.Second, "lasts!", "ends")
		f.expect("started lasts", "started ends")
		f.status = http.StatusBadGateway
		f.pass(10*time.Second, "lasts!", "ends", "brief")
		f.pass(10*time.Second, "lasts!", "ends")
		f.resign()
		f.status, f.unknown = 0, true
		f.lead()
		f.pass(time.Minute)
		f.expect("started brief", "ended brief")
		f.unknown = false
		f.pass(time.Minute, "lasts!")
		f.expect("ended ends")
	})
}

func TestIncidentKeepsItsCode(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.pass(time.Minute, "exits-at-once")
		f.pass(time.Second)
		f.pass(time.Minute, "crash-loop")
		f.resign()
		f.lead()
		f.pass(time.Minute, "crash-loop")
		f.expect("started exits-at-once")
		f.pass(time.Minute)
		f.pass(time.Minute, "crash-loop")
		f.expect("ended exits-at-once", "started crash-loop")
	})
}

func TestOversizedMessageIsSplit(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.maxFindings = 2
		f.pass(time.Minute, "a", "b", "c", "d", "e", "f", "g")
		if len(f.received) != 7 {
			f.Errorf("received %q", f.received)
		}
	})
}

func TestRejectedNotificationDoesNotBlockTheQueue(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.pass(time.Minute, "unacceptable")
		f.pass(time.Minute, "unacceptable", "z")
		f.expect("started unacceptable", "started z")
		f.status = http.StatusBadRequest
		f.pass(10*time.Minute, "unacceptable")
		f.status = 0
		f.pass(2 * time.Minute)
		f.expect("ended z", "ended unacceptable")
	})
}

func TestUnknownFindingDoesNotFlap(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.unknown = true
		for range 5 { // restarts of the node's daemon
			f.pass(time.Minute)
			f.pass(time.Minute, "a")
		}
		f.unknown = false
		f.pass(7 * time.Second)
		f.expect("started a", "ended a")
	})
}

func TestRetryAfterIsLimitedAndOutlastsTheLeader(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.status, f.retryAfter = http.StatusTooManyRequests, "999999"
		f.pass(time.Minute, "a")
		f.resign()
		f.status = 0
		f.lead()
		f.pass(maxRetryAfter-time.Minute, "a")
		f.expect()
		f.pass(time.Minute, "a")
		f.expect("started a")
	})
}

func TestStormIsBoundedAndComplete(t *testing.T) {
	withFixture(t, func(f *fixture) {
		codes := []string{"urgent!"}
		for i := range 700 {
			codes = append(codes, fmt.Sprint(i))
		}
		f.status = http.StatusNotFound
		f.pass(time.Minute, codes...)
		if r, _ := state.Receiver(f.store.State(), "ops"); len(r.GetQueue()) != maxQueue || f.requests > 7 {
			f.Errorf("%d are queued after %d requests", len(r.GetQueue()), f.requests)
		}
		f.status, f.requests = 0, 0
		f.pass(time.Minute, codes...)
		if f.requests > messageBurst+2 || f.received[0] != "started urgent" {
			f.Errorf("%d requests, the first with %q", f.requests, f.received[0])
		}
		f.pass(5*time.Minute, codes...)
		if len(f.received) != len(codes) {
			f.Errorf("received %d of %d", len(f.received), len(codes))
		}
	})
}

func TestNoWorkWithoutReceivers(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.propose(state.DeleteReceiver("ops"))
		f.pass(time.Second, "a")
		f.polls = 0
		f.pass(time.Minute, "a")
		if f.polls > 0 {
			f.Errorf("%d polls", f.polls)
		}
		f.add("ops")
		f.pass(time.Minute, "a")
		f.expect("started a")
	})
}
