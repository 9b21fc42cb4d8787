package worker

import (
	"context"
	"maps"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/sharded"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// holdingPlane is a data plane whose peers never respond.
type holdingPlane struct {
	Plane

	isHeld   atomic.Bool
	outdated map[netip.Addr]bool
}

func (p *holdingPlane) HoldAttempts(context.Context, *ingress.Want) (release func(map[netip.Addr]bool) error, err error) {
	p.isHeld.Store(true)
	return func(outdated map[netip.Addr]bool) error {
		p.outdated = outdated
		p.isHeld.Store(false)
		return nil
	}, nil
}

// laggingProxy applies no index above its limit.
type laggingProxy struct {
	limit   atomic.Uint64
	changed chan struct{}
}

func (*laggingProxy) Set(sharded.Map[*dispatchpb.MeshHost], []string, uint64) {}
func (p *laggingProxy) Applied(index uint64) uint64                           { return min(index, p.limit.Load()) }
func (p *laggingProxy) Changed() <-chan struct{}                              { return p.changed }

func TestReturningNodeHoldsAttempts(t *testing.T) {
	finalized := uint32(feature.StaleNodes)
	for name, tt := range map[string]struct {
		format        uint32
		holds, breaks bool
	}{
		"until the proxy is current": {format: finalized - 1, holds: true},
		"until the session ends":     {format: finalized - 1, holds: true, breaks: true},
		"not in a finalized cluster": {format: finalized},
	} {
		t.Run(name, func(t *testing.T) {
			withMachine(t, func(m *machine) {
				assignments := &dispatchpb.Assignments{Settings: &dispatchpb.Settings{SelfIndex: 1, Format: tt.format}}
				assignments.Services = []*dispatchpb.MeshService{
					{ServiceId: "kept", NetworkId: "app", Virtual: []string{"10.1.0.253"}},
					{ServiceId: "removed", NetworkId: "app", Virtual: []string{"10.1.0.254"}},
				}
				plane, proxy := &holdingPlane{Plane: m.plane}, &laggingProxy{changed: make(chan struct{})}
				proxy.limit.Store(m.manager.Assign("n1", assignments))
				m.settle()
				m.stop()
				assignments.Services[1].ServiceId = "created"
				current := m.manager.Assign("n1", assignments)
				m.adjust = func(cfg *Config) { cfg.Plane, cfg.Proxy = plane, proxy }
				m.start()
				if got := plane.isHeld.Load(); got != tt.holds {
					m.t.Fatalf("with an outdated proxy, attempts are held: %t, want %t", got, tt.holds)
				}
				if tt.breaks {
					m.stopped()
					time.Sleep(time.Second)
				} else {
					proxy.limit.Store(current)
					proxy.changed <- struct{}{}
				}
				m.settle()
				if plane.isHeld.Load() {
					m.t.Error("attempts are still held")
				}
				if want := map[netip.Addr]bool{netip.MustParseAddr("10.1.0.254"): true}; tt.holds && !maps.Equal(plane.outdated, want) {
					m.t.Errorf("the outdated addresses are %v, want %v", plane.outdated, want)
				}
			})
		})
	}
}
