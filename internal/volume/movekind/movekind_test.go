package movekind

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// The state machine applies the commands of earlier releases, which read the stored fields directly.
func TestRulesAgreeWithTheStoredFields(t *testing.T) {
	for want, m := range map[Kind]*clusterpb.VolumeMove{
		Move:     nil,
		Manual:   {Failover: true},
		Leased:   {Failover: true, AwaitsLease: true},
		Loss:     {Failover: true, Automatic: true},
		Fault:    {Failover: true, Automatic: true, Trigger: clusterpb.VolumeMove_TRIGGER_FAULT},
		Drain:    {Failover: true, Trigger: clusterpb.VolumeMove_TRIGGER_DRAIN},
		Shutdown: {Failover: true, Trigger: clusterpb.VolumeMove_TRIGGER_SHUTDOWN},
	} {
		triggered := m.GetTrigger() != clusterpb.VolumeMove_TRIGGER_UNSPECIFIED
		planned := triggered && !m.GetAutomatic()
		rules := Rules{
			Failover: m.GetFailover(), NeedsSource: planned || !m.GetFailover(), AwaitsLease: m.GetAutomatic() || m.GetAwaitsLease(),
			LastRound: triggered, Automatic: m.GetAutomatic(),
		}
		if got := RulesOf(m); Of(m) != want || got != rules || got.Planned() != planned {
			t.Errorf("%v has kind %d and %+v, want %d and %+v", m, Of(m), got, want, rules)
		}
	}
}
