package copies

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/manager/internal/volume/failover"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

func TestBackupsOfAVolume(t *testing.T) {
	at := func(seconds int64) *timestamppb.Timestamp { return &timestamppb.Timestamp{Seconds: seconds} }
	series := func(node, id string, seconds int64) *clusterpb.BackupSeries {
		return &clusterpb.BackupSeries{NodeId: node, Hostname: node, Status: &clusterpb.BackupStatus{LastSuccess: &clusterpb.BackupAttempt{Name: id, At: at(seconds)}}}
	}
	emptied := series("a", "empty", 30)
	emptied.Drop = &clusterpb.BackupDrop{Before: &clusterpb.BackupAttempt{Name: "good", At: at(20)}}
	for name, tt := range map[string]struct {
		series []*clusterpb.BackupSeries
		want   []string // the arguments of the commands, or "" for no command
	}{
		"the current copy's is the newest": {[]*clusterpb.BackupSeries{series("b", "former", 20), series("a", "own", 30)}, []string{"db"}},
		"another copy's is newer":          {[]*clusterpb.BackupSeries{series("b", "former", 40), series("a", "own", 30)}, []string{"db", "db former"}},
		"only another copy has one":        {[]*clusterpb.BackupSeries{series("b", "former", 20)}, []string{"db former"}},
		"of a removed volume":              {[]*clusterpb.BackupSeries{series("b", "foreign", 5)}, nil},
		"of an emptied volume":             {[]*clusterpb.BackupSeries{emptied}, []string{"", "db good"}},
	} {
		l := lister{
			Checker: failover.Checker{State: state.NewState(), Now: time.Unix(60, 0)}, name: "db", volume: &clusterpb.Volume{CreatedAt: at(10)},
			set: &clusterpb.BackupSet{Series: tt.series}, candidates: []*clusterpb.VolumeCopy{{NodeId: "a", Hostname: "a"}},
		}
		l.addBackups()
		var got []string
		for _, c := range l.list {
			got = append(got, strings.TrimPrefix(c.GetCommand(), "muster backup restore "))
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
