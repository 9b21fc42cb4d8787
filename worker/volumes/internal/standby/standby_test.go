package standby

import (
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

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
		k := &Keeper{Config: Config{NodeID: "b"}, wake: wait.NewSignal(), rounds: map[string]SavedRound{"data": {Round: &clusterpb.StandbyRound{OrderedAt: ordered}}}}
		k.Order([]*clusterpb.Volume{{Id: "data", Standby: tt.order}})
		if got := k.orders["data"] != nil; got != tt.applies {
			t.Errorf("%s: applies is %t, want %t", name, got, tt.applies)
		}
	}
}
