package retention_test

import (
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/muster/muster/internal/volume/retention"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// TestSeededYear runs a year of backups, accidents and interruptions with random rules. After each step, it compares
// the repositories with what was owed when each backup was taken.
func TestSeededYear(t *testing.T) {
	seeds := []uint64{1, 2, 3, 4, 5, 6, 7, 8, 9, rand.Uint64()}
	if seed, err := strconv.ParseUint(os.Getenv("MUSTER_TEST_SEED"), 10, 64); err == nil {
		seeds = []uint64{seed}
	}
	for _, seed := range seeds {
		t.Run("seed "+strconv.FormatUint(seed, 10), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			keep := &clusterpb.BackupRetention{Last: 1 + random.Uint32N(3), Daily: random.Uint32N(8), Weekly: random.Uint32N(5), Monthly: random.Uint32N(13)}
			y := &year{T: t, repositories: newRepositories(keep), random: random, size: 100 * mb}
			for end := y.now.AddDate(1, 0, 0); y.now.Before(end) && !t.Failed(); {
				y.step()
				y.check()
			}
		})
	}
}

type year struct {
	*testing.T
	*repositories
	random *rand.Rand
	size   int64
	// scheduled and named have all complete captures of their kind. last is the newest complete one of any kind.
	scheduled, named []*backup
	last             *backup
	// lastGood has the last complete capture before each accident since the last acceptance.
	lastGood []*backup
}

func (y *year) step() {
	y.now = y.now.Add(time.Hour + time.Duration(y.random.Int64N(int64(2*day))))
	switch y.random.IntN(30) {
	case 0:
		if y.last.GetSizeBytes() > 0 {
			y.lastGood, y.size = append(y.lastGood, y.last), 0
		}
	case 1, 2:
		if y.last != nil {
			y.accept()
			y.lastGood = nil
		}
	case 3, 4, 5:
		y.store(&backup{SizeBytes: y.size}, []string{"db", "wal"}[y.random.IntN(2)])
		y.now = y.now.Add(time.Second)
	default:
		y.size = 95*mb + y.random.Int64N(5*mb)
	}
	y.last = &backup{SizeBytes: y.size, Manual: y.random.IntN(3) == 0}
	switch {
	case !y.last.GetManual():
		y.scheduled = append(y.scheduled, y.last)
	case y.random.IntN(20) == 0:
		y.last.Name = "kept"
		y.named = append(y.named, y.last)
	}
	y.store(y.last, "db", "wal")
	order := []string{"db", "wal"}
	y.random.Shuffle(2, func(i, j int) { order[i], order[j] = order[j], order[i] })
	y.cleanUp(order...)
}

func (y *year) check() {
	owed, slots := slices.Concat(y.named, y.lastGood, []*backup{y.last}), 0
	for _, r := range y.rules {
		owed = append(owed, retention.Select(r, y.scheduled, func(b *backup) time.Time { return b.GetAt().AsTime() })...)
		slots += int(r.Periods)
	}
	for name, h := range y.volumes {
		for _, b := range owed {
			if !slices.ContainsFunc(h.Backups, func(o *backup) bool { return o.GetCaptureId() == b.GetCaptureId() }) {
				y.Errorf("%s lacks %v", name, b)
			}
		}
		if limit := 4*slots + len(y.named) + 5*len(y.lastGood); len(h.Backups) > limit {
			y.Errorf("%s has %d backups, want at most %d", name, len(h.Backups), limit)
		}
	}
	if drop := y.volumes["db"].Drop(); (drop != nil) != (len(y.lastGood) > 0) {
		y.Errorf("the drop is %v, but the accidents are %v", drop, y.lastGood)
	}
}
