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

func TestOnlyItsOwnClusterMayDeleteAStandby(t *testing.T) {
	ordered := &timestamppb.Timestamp{Seconds: 1}
	for name, tt := range map[string]struct {
		saved         SavedRound
		epoch         uint64
		hasOrder, own bool
	}{
		"same node":                         {SavedRound{Cluster: "c", Node: "n"}, 0, false, true},
		"joined again":                      {SavedRound{Cluster: "c", Node: "former"}, 0, false, true},
		"before a recovery":                 {SavedRound{Cluster: "c", Node: "former", Epoch: 5}, 9, false, true},
		"another recovery of the backup":    {SavedRound{Cluster: "c", Node: "former", Epoch: 9}, 9, false, false},
		"joined again after a recovery":     {SavedRound{Cluster: "c", Node: "former", Epoch: 9}, 9, true, true},
		"another cluster":                   {SavedRound{Cluster: "other", Node: "former"}, 0, true, false},
		"another cluster, in a later epoch": {SavedRound{Cluster: "other", Node: "former"}, 9, false, false},
		"no cluster recorded":               {SavedRound{}, 0, false, false},
		"no cluster recorded, same order":   {SavedRound{}, 0, true, true},
	} {
		tt.saved.Round = &clusterpb.StandbyRound{OrderedAt: ordered}
		k := New(Config{Dir: t.TempDir(), NodeID: "n", ClusterID: "c"})
		k.rounds["data"] = tt.saved
		v := &clusterpb.Volume{Id: "data"}
		if tt.hasOrder {
			v.Standby = &clusterpb.VolumeStandby{CreatedAt: ordered, Target: "n"}
		}
		k.SetEpoch(tt.epoch)
		if k.Order([]*clusterpb.Volume{v}); k.foreign("data") == tt.own {
			t.Errorf("%s: foreign is %t", name, tt.own)
		}
		rehearsal := New(k.Config)
		rehearsal.rounds["data"] = tt.saved
		rehearsal.Rehearse()
		if rehearsal.Order([]*clusterpb.Volume{v}); rehearsal.foreign("data") == (tt.saved.Node == "n") {
			t.Errorf("%s: in a rehearsal, foreign is %t", name, rehearsal.foreign("data"))
		}
	}
}
