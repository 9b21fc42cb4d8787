package trouble

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/route/closedport"
	whypb "github.com/muster/muster/proto/why/v1"
)

// fault is a probe whose result a test sets.
type fault struct{ err atomic.Pointer[error] }

func (f *fault) set(errs ...error) { f.err.Store(new(errors.Join(errs...))) }

func (f *fault) look(context.Context) error {
	if err := f.err.Load(); err != nil {
		return *err
	}
	return nil
}

func start(t *testing.T, checks ...Check) *Watch {
	t.Helper()
	w := New(slog.New(slog.DiscardHandler), checks...)
	go w.Run(t.Context()) //nolint:errcheck // it returns nil
	synctest.Wait()
	return w
}

// expectFindings compares the identity, severity and age of each finding.
func expectFindings(t *testing.T, w *Watch, want ...string) {
	t.Helper()
	var got []string
	for _, f := range Findings("n", "n", w.Failures()) {
		got = append(got, fmt.Sprintf("%s %s %s", finding.ID(f), finding.SeverityName(f), time.Since(f.GetStartedAt().AsTime())))
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEachProblemHasItsOwnStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f fault
		w := start(t, Check{Name: "paths", Look: f.look, Warning: true, Period: 10 * time.Second})
		f.set(&ingress.Finding{Fault: ingress.TunnelSilent, NodeID: "a"})
		after(15 * time.Second)
		expectFindings(t, w, "tunnel-closed/n/a error 5s")
		f.set(&finding.Error{Cause: whypb.Cause_CAUSE_GOSSIP_BLOCKED, PeerID: "b"}, &ingress.Finding{Fault: ingress.TunnelSilent, NodeID: "a", Text: "new"})
		after(10 * time.Second)
		expectFindings(t, w, "tunnel-closed/n/a error 15s", "gossip-blocked/n/b warning 0s")
		if conditions, warnings := w.Now(); len(conditions) != 0 || len(warnings) != 2 {
			t.Errorf("conditions %q, warnings %q", conditions, warnings)
		}
	})
}

func TestClosedPortsAreThePartsOfOneFinding(t *testing.T) {
	ports := []string{"8301/tcp", "8302/tcp"}
	found := Findings("n", "n", []Failure{{Err: &ingress.Finding{Fault: ingress.PortUnreachable, NodeID: "a", Ports: ports}}})
	if len(found) != 1 || !slices.Equal(found[0].GetAffected(), ports) {
		t.Errorf("got %v", found)
	}
}

func TestAttachedChecksEndWithTheMembership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var host, member fault
		host.set(syscall.ENOSPC)
		member.set(errors.New("a"), errors.New("b"))
		w := start(t, Check{Name: "disk", Look: host.look})
		ctx, leave := context.WithCancel(t.Context())
		go w.Attach(ctx, New(nil, Check{Name: "DNS", Look: member.look, Cause: whypb.Cause_CAUSE_DNS_FAILED})) //nolint:errcheck // it returns nil
		after(Period)
		expectFindings(t, w, "disk-full/n/ error 5s", "dns-failed/n/DNS error 5s")
		leave()
		after(Period)
		expectFindings(t, w, "disk-full/n/ error 10s")
	})
}

func TestRecheckUpdatesTheListAndLogsEachOccurrenceOnce(t *testing.T) {
	var f fault
	var logged strings.Builder
	w := New(slog.New(slog.NewTextHandler(&logged, nil)), Check{Name: "firewall", Look: f.look, Warning: true, Before: Bridge})
	drop := &ingress.Finding{Fault: ingress.ForwardDropped}
	for i, step := range []struct {
		err      error
		occasion Occasion
		want     [3]int // returned, listed and logged failures
	}{
		{errors.New("the probe failed"), Bridge, [3]int{}},
		{drop, Status, [3]int{}},
		{drop, Bridge, [3]int{1, 1, 1}},
		{drop, Any, [3]int{1, 1, 1}},
		{nil, Status, [3]int{0, 1, 1}},
		{nil, Bridge, [3]int{0, 0, 1}},
		{drop, Bridge, [3]int{1, 1, 2}},
	} {
		f.set(step.err)
		returned := w.Recheck(t.Context(), step.occasion)
		if got := [3]int{len(returned), len(w.Failures()), strings.Count(logged.String(), "level=WARN")}; got != step.want {
			t.Errorf("step %d: got %v, want %v", i, got, step.want)
		}
	}
}

func TestSlowWarningIsNotReportedAsItsCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, Check{Name: "route", Warning: true, Cause: whypb.Cause_CAUSE_SUBNET_OVERLAP, Look: func(context.Context) error {
			<-t.Context().Done()
			return nil
		}})
		after(warningTimeouts * Period)
		expectFindings(t, w)
		after(Timeout + grace)
		expectFindings(t, w, "node-warning/n/route warning 5s")
	})
}

func TestEachDroppedPortIsAFinding(t *testing.T) {
	dropped := func(port string) Failure {
		return Failure{Err: &ingress.Finding{Fault: ingress.PortDropped, Ports: []string{port}}}
	}
	if got := Findings("n", "n", []Failure{dropped("80/tcp"), dropped("81/tcp")}); len(got) != 2 {
		t.Errorf("got %v", got)
	}
}

func TestClosedRoutePortIsItsOwnFinding(t *testing.T) {
	errs := split(errors.Join(&ingress.Finding{Fault: ingress.ForwardDropped}, &closedport.Error{Text: "closed", Commands: []string{"ufw allow 80/tcp"}}))
	f := Failure{Check: Check{Name: "firewall", Warning: true}, Err: errs[len(errs)-1]}.Finding()
	if len(errs) != 2 || f.GetCode() != "route-port-closed" || f.GetSeverity() != finding.SeverityWarning || len(f.GetCommands()) != 1 {
		t.Errorf("%d errors, of which the last is %v", len(errs), f)
	}
}
