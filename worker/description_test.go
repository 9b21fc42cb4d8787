package worker

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// TestDescriberReportsChanges checks that an added or removed address is reported once, without a
// new session.
func TestDescriberReportsChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var (
			now     atomic.Pointer[clusterpb.NodeDescription]
			failing atomic.Bool
			woken   atomic.Int32
		)
		d := &describer{
			describe: func(context.Context) (*clusterpb.NodeDescription, error) {
				if failing.Load() {
					return nil, errors.New("no devices")
				}
				return now.Load(), nil
			},
			log: slog.New(slog.DiscardHandler), changed: func() { woken.Add(1) },
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go d.run(ctx) //nolint:errcheck // it returns nil
		after := func() *clusterpb.NodeDescription {
			time.Sleep(describePeriod + time.Second) // fake clock
			synctest.Wait()
			return d.take()
		}
		if got := after(); got != nil || woken.Load() > 0 {
			t.Errorf("reported %v before registration", got)
		}
		now.Store(&clusterpb.NodeDescription{Addresses: []string{"192.0.2.9"}})
		if got, err := d.atRegistration(ctx); err != nil || len(got.GetAddresses()) != 1 {
			t.Errorf("at the registration: %v, %v", got, err)
		}
		if got := after(); got != nil || woken.Load() > 0 {
			t.Errorf("reported %v although nothing changed", got)
		}
		now.Store(&clusterpb.NodeDescription{Addresses: []string{"192.0.2.9", "192.0.2.10"}})
		if got := after(); len(got.GetAddresses()) != 2 || woken.Load() != 1 {
			t.Errorf("reported %v after %d wakeups", got, woken.Load())
		}
		if got := after(); got != nil {
			t.Errorf("reported twice: %v", got)
		}
		reported := now.Swap(&clusterpb.NodeDescription{})
		d.checkChanged(ctx)
		now.Store(reported)
		if got := after(); got != nil {
			t.Errorf("reported %v although the change was undone", got)
		}
		failing.Store(true)
		if got := after(); got != nil {
			t.Errorf("reported %v although describing the node failed", got)
		}
	})
}

// TestShutdownIsReportedImmediately checks that the report does not wait for a new description, which may be slow.
func TestShutdownIsReportedImmediately(t *testing.T) {
	d := &describer{
		describe: func(context.Context) (*clusterpb.NodeDescription, error) {
			return &clusterpb.NodeDescription{Hostname: "w1"}, nil
		},
		stopping: newLatch(), changed: func() {},
	}
	if _, err := d.atRegistration(t.Context()); err != nil {
		t.Fatal(err)
	}
	d.announceShutdown()
	if got := d.take(); !got.GetStopping() || got.GetHostname() != "w1" {
		t.Errorf("reported %v, want w1 as stopping", got)
	}
	d.checkChanged(t.Context())
	if got := d.take(); got != nil {
		t.Errorf("reported %v after the shutdown", got)
	}
}
