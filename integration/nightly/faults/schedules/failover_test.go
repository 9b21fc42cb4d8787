package schedules

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/needs"
)

// TestBulkFailoverSchedules takes the settings of TestSchedules. Without them, it has a fixed seed.
func TestBulkFailoverSchedules(t *testing.T) {
	needs.Bulk(t)
	const sample = 3 * schedulesPerCluster
	seed, want := uint64(1), setting(t, "MUSTER_SCHEDULES", sample)
	if want > sample {
		seed = rand.Uint64N(1e9)
	}
	seed = setting(t, "MUSTER_TEST_SEED", seed)
	for planned := uint64(0); planned < want; planned += schedulesPerCluster {
		own := seed
		t.Run(fmt.Sprint("seed ", own), func(t *testing.T) {
			t.Parallel()
			r := rand.New(rand.NewPCG(own, 0))
			deck := siteActions()
			r.Shuffle(len(deck), func(i, j int) { deck[i], deck[j] = deck[j], deck[i] })
			runSite(t, randomLayout(r), r, append(deck[:schedulesPerCluster-1], removal))
			if t.Failed() {
				t.Log(replayHint(t, own, schedulesPerCluster, 20))
			}
		})
		seed = rand.New(rand.NewPCG(seed, 2)).Uint64N(1e9)
	}
}

func randomLayout(r *rand.Rand) layout {
	l := layout{managers: 1 + r.IntN(3), workers: 1 + r.IntN(2), pinned: r.IntN(6) == 0}
	names := slices.Concat([]string{"m1", "m2", "m3"}[:l.managers], []string{"w1", "w2"}[:l.workers])
	order := r.Perm(len(names))
	l.home, l.standby = names[order[0]], names[order[1]]
	return l
}

// TestBulkFailoverLayouts applies the actions to which each layout is most exposed.
func TestBulkFailoverLayouts(t *testing.T) {
	needs.Bulk(t)
	all := append(siteActions(), removal)
	for l, names := range map[layout][]string{
		{managers: 1, workers: 1, home: "w1", standby: "m1"}:               {"stop leader", "reboot leader"},
		{managers: 2, workers: 1, home: "m1", standby: "w1"}:               {"isolate source"},
		{managers: 1, workers: 2, home: "w1", standby: "w2", pinned: true}: {"isolate source"},
		{managers: 1, workers: 2, home: "w1", standby: "w2"}: {
			"drain source", "reboot source", "kill the disk", "power off after a backup", "power off with replicas",
			removal.name,
		},
		{managers: 2, workers: 1, home: "w1", standby: "m2"}: {"stop standby", "break the link to the leader"},
		{managers: 3, home: "m1", standby: "m2"}:             {"stop a manager without the standby", "reboot source"},
	} {
		for _, name := range names {
			t.Run(fmt.Sprint(l, ",", name), func(t *testing.T) {
				t.Parallel()
				i := slices.IndexFunc(all, func(a siteAction) bool { return a.name == name })
				runSite(t, l, rand.New(rand.NewPCG(1, 0)), all[i:i+1])
			})
		}
	}
}

func runSite(t *testing.T, l layout, r *rand.Rand, steps []siteAction) {
	t.Helper()
	j := withSite(t, l, r, func(s *site) {
		for _, a := range steps {
			s.apply(a)
		}
	})
	if j.failed() {
		t.Errorf("%v\nwith %s, the steps were:\n%s", j.violation, l, strings.Join(j.transcript, "\n"))
	}
}

// TestFailoverRulesCanFail violates each rule on purpose.
func TestFailoverRulesCanFail(t *testing.T) {
	for want, violate := range map[error]func(*site){
		errAddedOutage: func(s *site) { s.must("service scale -d db=0") },
		errTwoWriters:  func(s *site) { s.must("service update -d --force --update-order start-first db") },
		errRowMissing:  func(s *site) { s.report(os.Remove(rowsFile(s.home, "data"))) },
		errOverdue:     func(s *site) { s.runWithout(s.home) },
	} {
		l := layout{managers: 1, workers: 1, home: "w1", standby: "m1"}
		j := withSite(t, l, rand.New(rand.NewPCG(1, 0)), func(s *site) {
			s.awaitProtection()
			violate(s)
			time.Sleep(resumeTime)
		})
		if !errors.Is(j.violation, want) {
			t.Errorf("the violation is %v, want %v", j.violation, want)
		}
	}
}
