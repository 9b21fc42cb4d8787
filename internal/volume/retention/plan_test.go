package retention_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/volume/retention"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

const (
	mb  = 1 << 20
	day = 24 * time.Hour
)

type backup = nodepb.RepositoryBackup

// repositories simulates the backups of the group db and wal, and their cleanups.
type repositories struct {
	volumes map[string]retention.History
	rules   []retention.Rule
	now     time.Time
	taken   int
}

func newRepositories(keep *clusterpb.BackupRetention) *repositories {
	return &repositories{
		volumes: map[string]retention.History{"db": {Series: "a"}, "wal": {Series: "a"}},
		rules:   retention.Rules(keep, ""), now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC),
	}
}

func (r *repositories) edit(name string, f func(*retention.History)) {
	h := r.volumes[name]
	f(&h)
	r.volumes[name] = h
}

// store adds a capture, whose number is the ID of its backups. db has the given content, and wal is constant.
func (r *repositories) store(db *backup, names ...string) {
	for _, name := range names {
		b := &backup{SizeBytes: 1, Files: 1, Manual: db.GetManual(), Name: db.GetName()}
		if name == "db" {
			b = db
		}
		b.Id, b.At, b.Series, b.Group = strconv.Itoa(r.taken), timestamppb.New(r.now), r.volumes[name].Series, []string{"db", "wal"}
		b.CaptureId = b.GetId()
		r.edit(name, func(h *retention.History) { h.Backups = append(h.Backups, b) })
	}
	r.taken++
}

func (r *repositories) plan(name string) retention.Kept {
	return retention.Plan(retention.Input{Volumes: r.volumes, Name: name, Rules: r.rules, Recorded: r.volumes[name].Newest().GetId()})
}

func (r *repositories) cleanUp(names ...string) {
	for _, name := range names {
		kept := r.plan(name)
		r.edit(name, func(h *retention.History) {
			h.Backups = slices.DeleteFunc(slices.Clone(h.Backups), func(b *backup) bool { return kept[b.GetId()] == nil })
		})
	}
}

// daily stores a complete capture on each of the next days.
func (r *repositories) daily(backups ...*backup) {
	for _, b := range backups {
		r.now = r.now.Add(day)
		r.store(b, "db", "wal")
		r.cleanUp("db", "wal")
	}
}

func (r *repositories) accept() {
	r.edit("db", func(h *retention.History) { h.AcceptedAt = h.Newest().GetAt().AsTime() })
}

// expect compares a volume's backups, each as ID:REASONS.
func (r *repositories) expect(t *testing.T, name, want string) {
	t.Helper()
	var got []string
	kept := r.plan(name)
	for _, b := range r.volumes[name].Backups {
		got = append(got, b.GetId()+":"+strings.ReplaceAll(strings.Trim(fmt.Sprint(kept[b.GetId()]), "[]"), " ", ","))
	}
	if strings.Join(got, " ") != want {
		t.Errorf("%s has %v, want %s", name, got, want)
	}
}

func sized(bytes ...int64) (list []*backup) {
	for _, n := range bytes {
		list = append(list, &backup{SizeBytes: n, Files: min(n, 1)})
	}
	return list
}

func counted(files ...int64) (list []*backup) {
	for _, n := range files {
		list = append(list, &backup{SizeBytes: mb, Files: n})
	}
	return list
}

func TestCalendarRules(t *testing.T) {
	var times []time.Time
	for _, text := range []string{"2025-12-20 12", "2025-12-31 12", "2026-01-04 12", "2026-01-04 23", "2026-01-05 12", "2026-01-05 13"} {
		at, _ := time.Parse("2006-01-02 15", text)
		times = append(times, at)
	}
	for keep, want := range map[*clusterpb.BackupRetention][]int{
		{Last: 2}: {5, 4}, {Hourly: 3}: {5, 4, 3}, {Daily: 2}: {5, 2}, {Weekly: 3}: {5, 2, 0}, {Monthly: 5}: {5, 1}, {Last: 2, Yearly: 2}: {5, 4, 5, 1},
	} {
		var got []int
		for _, r := range retention.Rules(keep, "Europe/Berlin") {
			got = append(got, retention.Select(r, []int{0, 1, 2, 3, 4, 5}, func(i int) time.Time { return times[i] })...)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%v keeps %v, want %v", keep, got, want)
		}
	}
}

func TestDrops(t *testing.T) {
	for name, tt := range map[string]struct {
		backups      []*backup
		want, before string
	}{
		"emptied":             {sized(8*mb, 8*mb, 0, 0, 0), "1:held 2:shrunk 4:last", "1"},
		"tiny and emptied":    {sized(5, 0, 0), "0:held 1:shrunk 2:last", "0"},
		"initialized again":   {sized(39*mb, 200*mb, 39*mb, 40*mb), "1:held 2:shrunk 3:last", "1"},
		"grown again":         {sized(8*mb, 0, 9*mb, 10*mb), "0:held 1:shrunk 3:last", "0"},
		"several steps":       {sized(100*mb, 80*mb, 64*mb, 51*mb, 41*mb, 40*mb), "0:held 3:held 4:shrunk 5:last", "0"},
		"slightly below peak": {sized(100*mb, 95*mb, 0), "1:held 2:shrunk,last", "1"},
		"most files":          {counted(1000, 10, 10), "0:held 1:shrunk 2:last", "0"},
		"declining":           {sized(100*mb, 80*mb, 70*mb), "0:largest 2:last", ""},
		"growing":             {sized(0, mb, 50*mb), "2:last", ""},
		"always empty":        {sized(0, 0), "1:last", ""},
		"tiny":                {sized(60<<10, 10, 4096, 1), "3:last", ""},
		"small and wiped":     {sized(900<<10, 4096, 4096), "0:held 1:shrunk 2:last", "0"},
		"small and halved":    {sized(900<<10, 300<<10), "0:largest 1:last", ""},
		"few files":           {counted(19, 1), "1:last", ""},
		"fluctuating":         {sized(100*mb, 95*mb, 99*mb, 92*mb), "3:last", ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRepositories(&clusterpb.BackupRetention{Last: 1})
			r.daily(tt.backups...)
			r.expect(t, "db", tt.want)
			if got := r.volumes["db"].Drop().GetBefore().GetName(); got != tt.before {
				t.Errorf("the backup to restore is %q, want %q", got, tt.before)
			}
		})
	}
}

func TestLargestBackupIsNotKeptForever(t *testing.T) {
	r := newRepositories(&clusterpb.BackupRetention{Last: 1})
	r.daily(sized(100 * mb)...)
	r.daily(sized(slices.Repeat([]int64{70 * mb}, 31)...)...)
	r.expect(t, "db", "31:last")
}

func TestHoldCoversTheGroupUntilItIsAccepted(t *testing.T) {
	r := newRepositories(&clusterpb.BackupRetention{Last: 1})
	r.daily(&backup{SizeBytes: 8 * mb, Name: "first", Manual: true})
	r.daily(sized(8*mb, 0, 0)...)
	r.expect(t, "wal", "0:named 1:group 2:group 3:last")
	r.accept()
	r.daily(sized(0, 0)...) // the accepted backup expires, and the named one is not compared again
	r.expect(t, "db", "0:named 5:last")
	r.expect(t, "wal", "0:named 5:last")
	r.daily(sized(8*mb, 0)...)
	r.expect(t, "db", "0:named 6:held 7:shrunk,last")
	r.edit("db", func(h *retention.History) { h.AllowShrink = true })
	r.expect(t, "db", "0:named 6: 7:last")
}

func TestHoldIncludesACompleteCapture(t *testing.T) {
	r := newRepositories(&clusterpb.BackupRetention{Last: 1})
	r.daily(sized(8 * mb)...)
	r.store(sized(8 * mb)[0], "db")
	r.daily(sized(0)...)
	r.expect(t, "db", "0:held 1:held 2:shrunk,last")
	r.expect(t, "wal", "0:group 2:group,last")
}

func TestDropPassesToACopyThatIsAsSmall(t *testing.T) {
	for _, tt := range []struct {
		former  []int64
		current int64
		before  string
	}{{[]int64{8 * mb, 0}, 0, "0"}, {[]int64{8 * mb, 0}, 8 * mb, ""}, {[]int64{8 * mb}, 0, ""}} {
		r := newRepositories(&clusterpb.BackupRetention{Last: 1})
		r.daily(sized(tt.former...)...)
		r.edit("db", func(h *retention.History) { h.Series = "b" })
		r.daily(sized(tt.current, tt.current)...)
		if got := r.volumes["db"].Drop().GetBefore().GetName(); got != tt.before {
			t.Errorf("%v: the backup to restore is %q", tt, got)
		}
	}
}

func TestManualBackupsDisplaceNoScheduledOnes(t *testing.T) {
	r := newRepositories(&clusterpb.BackupRetention{Last: 2})
	r.daily(&backup{}, &backup{}, &backup{Manual: true, Name: "x"}, &backup{Manual: true}, &backup{Manual: true}, &backup{Manual: true})
	r.expect(t, "db", "0:last 1:last 2:named 4:last,manual 5:last,manual")
	r.daily(&backup{})
	r.expect(t, "db", "1:last 2:named 4:manual 5:last,manual 6:last")
	r.daily(&backup{})
	r.expect(t, "db", "2:named 6:last 7:last")
}

func TestIncompleteCapturesDisplaceNoCompleteOnes(t *testing.T) {
	r := newRepositories(&clusterpb.BackupRetention{Last: 2})
	r.daily(&backup{})
	r.store(&backup{}, "db")
	r.daily(&backup{})
	r.expect(t, "db", "0:last 1:last 2:last")
	r.daily(&backup{})
	r.expect(t, "db", "2:last 3:last")

	r.edit("wal", func(h *retention.History) { h.Backups = nil }) // its repository is lost
	r.daily(&backup{})
	r.expect(t, "db", "3:last 4:last")
}

func TestValidateName(t *testing.T) {
	for name, valid := range map[string]bool{"before-migration": true, "v1.2": true, "2026-01-01": true, "": false, "beef": false, "-x": false, "a,b": false} {
		if err := retention.ValidateName(name); (err == nil) != valid {
			t.Errorf("%q: %v", name, err)
		}
	}
}

func TestHoldRemainsUntilTheNextCopyHasABackup(t *testing.T) {
	r := newRepositories(&clusterpb.BackupRetention{Last: 1})
	r.daily(sized(8*mb, 0)...)
	r.edit("db", func(h *retention.History) { h.Series = "b" })
	if kept := r.plan("db"); !slices.Contains(kept["0"], retention.Held) || !slices.Contains(kept["1"], retention.Held) {
		t.Errorf("got %v, want a hold on the good backup and on the evidence", kept)
	}
	r.daily(sized(8 * mb)...)
	if kept := r.plan("db"); slices.Contains(kept["0"], retention.Held) {
		t.Errorf("got %v after a backup of the full size", kept)
	}
}
