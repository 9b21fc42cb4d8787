package lineage

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/proto/backup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

func hour(n int) time.Time { return time.Date(2026, 1, 1, n, 0, 0, 0, time.UTC) }

func recoveredAt(n int) *clusterpb.Recovery {
	return &clusterpb.Recovery{Epoch: uint64(hour(n).UnixMicro()), At: timestamppb.New(hour(n))}
}

// writer is a cluster that has stored a backup at each of the hours.
type writer struct {
	recovery *clusterpb.Recovery
	marks    bool
	hours    []int
}

func destination(writers ...writer) []File {
	sizes := make(map[string]int64)
	for _, w := range writers {
		for _, n := range w.hours {
			name := backup.FileName{ClusterID: "c1", At: hour(n), Index: w.recovery.GetEpoch() + uint64(n)*50_000}.String()
			if sizes[name] = 1; w.marks {
				sizes[Marker(name, ID(w.recovery))] = 0
			}
		}
	}
	return Files(sizes)
}

func TestHeads(t *testing.T) {
	twin := &clusterpb.Recovery{Epoch: recoveredAt(3).GetEpoch(), At: timestamppb.New(hour(3).Add(time.Millisecond))}
	for name, tc := range map[string]struct {
		writers []writer
		want    string // the hour of the newest file of each head
	}{
		"one cluster":                   {[]writer{{nil, false, []int{1, 2, 900}}}, "900"},
		"a chain":                       {[]writer{{nil, false, []int{1, 2}}, {recoveredAt(3), true, []int{4}}, {recoveredAt(5), true, []int{6}}}, "6"},
		"a chain without markers":       {[]writer{{nil, false, []int{1, 2}}, {recoveredAt(3), false, []int{4}}, {recoveredAt(5), false, []int{6}}}, "6"},
		"an upgrade after a recovery":   {[]writer{{recoveredAt(3), false, []int{4, 5}}, {recoveredAt(3), true, []int{6}}}, "6"},
		"a drill":                       {[]writer{{nil, false, []int{1, 5}}, {recoveredAt(3), true, []int{4}}}, "5 4"},
		"a drill without markers":       {[]writer{{nil, false, []int{1, 5}}, {recoveredAt(3), false, []int{4}}}, "5 4"},
		"the overlap has expired":       {[]writer{{nil, false, []int{5}}, {recoveredAt(3), false, []int{90, 91}}}, "5 91"},
		"a drill of a recovered one":    {[]writer{{nil, false, []int{1}}, {recoveredAt(2), false, []int{3, 7}}, {recoveredAt(4), false, []int{5}}}, "7 5"},
		"two copies with one epoch":     {[]writer{{nil, false, []int{1}}, {recoveredAt(3), true, []int{4, 6}}, {twin, true, []int{5, 7}}}, "6 7"},
		"a recovery after the choice":   {[]writer{{nil, false, []int{1, 5}}, {recoveredAt(3), true, []int{4}}, {recoveredAt(6), true, []int{7}}}, "7"},
		"a recovery in the same second": {[]writer{{nil, false, []int{3}}, {recoveredAt(3), true, []int{3}}}, "3"},
	} {
		var got []string
		for _, l := range Heads(Lines(destination(tc.writers...))) {
			got = append(got, fmt.Sprint(l.Newest().At.Sub(hour(0)).Hours()))
		}
		if strings.Join(got, " ") != tc.want {
			t.Errorf("%s: the heads end at %v, want %s", name, got, tc.want)
		}
	}
}

func letter(o Origin) string { return map[Origin]string{Own: "O", Inherited: "i", Other: "x"}[o] }

func TestOriginOfFiles(t *testing.T) {
	own := recoveredAt(3)
	twin := &clusterpb.Recovery{Epoch: own.GetEpoch(), At: timestamppb.New(hour(3).Add(time.Millisecond))}
	var got string
	for _, f := range destination(writer{nil, false, []int{1, 5}}, writer{own, false, []int{4}}, writer{twin, true, []int{5}}, writer{own, true, []int{6}}, writer{recoveredAt(7), false, []int{8}}) {
		got += letter(f.Origin(own, own.GetEpoch()+1_000_000))
	}
	if want := "ixOxOx"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestOriginsOfVolumeBackups(t *testing.T) {
	drill, again := recoveredAt(3), recoveredAt(9)
	again.Earlier = []*timestamppb.Timestamp{drill.GetAt()}
	series := func(id string, created, backedUp int, index uint64) *clusterpb.BackupSeries {
		last := &clusterpb.BackupAttempt{At: timestamppb.New(hour(backedUp))}
		return &clusterpb.BackupSeries{Id: id, Index: index, CreatedAt: timestamppb.New(hour(created)), Status: &clusterpb.BackupStatus{LastSuccess: last}}
	}
	type all = []*clusterpb.BackupSeries
	drilled := SeriesID("d", drill)
	for name, tc := range map[string]struct {
		recovery *clusterpb.Recovery
		// The last series is current. Each backup is SERIES=HOUR.
		series        all
		backups, want string
	}{
		"the original":                 {nil, all{series("p", 0, 2, 1)}, "p=2 " + drilled + "=4", "Ox"},
		"the original, an older drill": {nil, all{series("p", 0, 5, 1)}, "p=2 d=4 p=5", "OxO"},
		"a dropped series":             {nil, all{series("p", 2, 5, 1)}, "old=1 p=5", "OO"},
		"the drill":                    {drill, all{series("p", 0, 2, 1), series(drilled, 3, 4, drill.GetEpoch()+1)}, "p=2 " + drilled + "=4 p=5 q=6", "iOxx"},
		"a surviving node":             {drill, all{series("p", 0, 4, 1)}, "p=2 p=4", "OO"},
		"a recovery after a drill":     {recoveredAt(9), all{series("p", 0, 1, 1)}, "p=2 " + drilled + "=4", "ix"},
		"after an older drill":         {recoveredAt(9), all{series("p", 0, 1, 1)}, "d=4 p=5 d=6", "xix"},
		"a copy newer than the state":  {recoveredAt(9), all{series("p", 0, 1, 1)}, "p=2 q=4", "ii"},
		"the same after a recovery":    {again, all{series("p", 0, 1, 1)}, "p=2 " + drilled + "=4", "ii"},
		"a copy registered again":      {drill, all{series(drilled, 0, 4, drill.GetEpoch()+1)}, "d=2 " + drilled + "=4", "iO"},
	} {
		var list []*nodepb.RepositoryBackup
		for id := range strings.FieldsSeq(tc.backups) {
			of, at, _ := strings.Cut(id, "=")
			list = append(list, &nodepb.RepositoryBackup{Id: id, Series: of, At: timestamppb.New(hour(int(at[0] - '0')))})
		}
		current := map[string]bool{tc.series[len(tc.series)-1].GetId(): true}
		origins, got := Origins(tc.recovery, &clusterpb.BackupSet{Series: tc.series}, current, list), ""
		for _, b := range list {
			got += letter(origins[b.GetId()])
		}
		if got != tc.want {
			t.Errorf("%s: got %s, want %s", name, got, tc.want)
		}
	}
}
