package metrics

import (
	"slices"
	"time"

	"github.com/muster/muster/internal/metric"
	"github.com/muster/muster/manager/internal/volume/standby"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

// collectStandbys exports the status of each volume's standby.
func collectStandbys(out metric.Out, st *state.State) {
	stale := out.Gauge("muster_volume_standby_stale", "Whether a round of the volume's standby is overdue.", "volume")
	captured := out.Gauge("muster_volume_standby_timestamp_seconds", "When the standby's data was captured; 0 before the first round.", "volume")
	received := out.Gauge("muster_volume_standby_round_bytes", "Bytes that the last round transferred.", "volume")
	pause := out.Gauge("muster_volume_standby_pause_seconds", "How long the last round froze the volume's writers.", "volume")
	ordered := slices.DeleteFunc(slices.Collect(st.Volumes()), func(v *clusterpb.Volume) bool {
		_, hasTarget := st.Node(v.GetStandby().GetTarget())
		return !hasTarget
	})
	for _, v := range metric.Limit(out, "standby", ordered) {
		view := standby.View(st, v, time.Now())
		stale.Set(metric.Bool(view.GetStale()), v.GetId())
		captured.Set(float64(view.GetRound().GetCapturedAt().GetSeconds()), v.GetId())
		received.Set(float64(view.GetRound().GetReceivedBytes()), v.GetId())
		pause.Set(view.GetRound().GetPause().AsDuration().Seconds(), v.GetId())
	}
}
