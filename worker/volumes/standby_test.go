package volumes

import (
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/volume/writer"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/volume"
)

func TestFailoverFencesNoThirdNode(t *testing.T) {
	v := &clusterpb.Volume{
		Standby: &clusterpb.VolumeStandby{Source: "a", Target: "b"},
		Move:    &clusterpb.VolumeMove{Failover: true, Source: "a", Target: "b", Phase: volume.Stopping},
	}
	for node, want := range map[string]bool{"a": true, "b": true, "c": false} {
		if _, got := writer.CopyOf((&Agent{nodeID: node}).ownPart(v)); got != want {
			t.Errorf("node %s: fenced is %t, want %t", node, got, want)
		}
	}
}

func TestOrdersForAnExistingStandby(t *testing.T) {
	earlier, ordered := &timestamppb.Timestamp{Seconds: 1}, &timestamppb.Timestamp{Seconds: 2}
	for name, tt := range map[string]struct {
		order   *clusterpb.VolumeStandby
		applies bool
	}{
		"current":                     {&clusterpb.VolumeStandby{CreatedAt: ordered, Target: "b"}, true},
		"outdated on disk":            {&clusterpb.VolumeStandby{CreatedAt: earlier, Target: "b"}, false},
		"former ID, without a source": {&clusterpb.VolumeStandby{CreatedAt: ordered, Target: "former"}, true},
		"another node can replace it": {&clusterpb.VolumeStandby{CreatedAt: ordered, Target: "c", SourceAddr: "a:1"}, false},
	} {
		k := &standbys{nodeID: "b", wake: wait.NewSignal(), rounds: map[string]savedRound{"data": {Round: &clusterpb.StandbyRound{OrderedAt: ordered}}}}
		k.order([]*clusterpb.Volume{{Id: "data", Standby: tt.order}})
		if got := k.orders["data"] != nil; got != tt.applies {
			t.Errorf("%s: applies is %t, want %t", name, got, tt.applies)
		}
	}
}
