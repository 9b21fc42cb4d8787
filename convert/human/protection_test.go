package human

import (
	"testing"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func TestVolumeStandbyWithoutRound(t *testing.T) {
	for holder, want := range map[string]string{"w1": "w2, no copy yet", "w2": "none (w2 has the volume)"} {
		v := &controlpb.VolumeView{
			Standby: &controlpb.StandbyView{Hostname: "w2"},
			Holders: []*controlpb.VolumeHolder{{Hostname: holder, Volume: &clusterpb.NodeVolume{}}},
		}
		if got := VolumeStandby(v, time.Time{}); got != want {
			t.Errorf("volume on %s: got %q, want %q", holder, got, want)
		}
	}
}
