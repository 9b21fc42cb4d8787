package backup

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

func TestCompactionKeepsTheLastPassedTest(t *testing.T) {
	passed := func(seconds int64) *clusterpb.BackupTestStatus {
		return &clusterpb.BackupTestStatus{Passed: &clusterpb.BackupTest{At: &timestamppb.Timestamp{Seconds: seconds}}}
	}
	set := &clusterpb.BackupSet{Name: "data", Series: []*clusterpb.BackupSeries{
		{Id: "first"}, {Id: "passed earlier", Test: passed(1)}, {Id: "passed", Test: passed(2)}, {Id: "untested"},
	}}
	compactSeries(state.NewState(), set)
	var kept []string
	for _, series := range set.GetSeries() {
		kept = append(kept, series.GetId())
	}
	if want := []string{"first", "passed"}; !slices.Equal(kept, want) {
		t.Errorf("the series are %q, want %q", kept, want)
	}
}
