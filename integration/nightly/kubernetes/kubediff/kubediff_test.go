package kubediff

import (
	"flag"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/integration/internal/peer"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
)

var (
	only        = flag.String("cases", "", "run the cases whose names match this regular expression")
	stepTimeout = flag.Duration("step-timeout", 3*time.Minute, "how long a step waits for its condition")
)

const (
	concurrentCases = 16
	requiredPercent = 95
	// By default, the kubelet refreshes mounted files once a minute.
	kubeletConfig = "syncFrequency: 10s"
)

func TestBehaviorsMatchKubernetes(t *testing.T) {
	all, known := loadBehaviors(t), readYAML[map[string]string](t, "testdata/differences.yaml")
	cases := slices.DeleteFunc(slices.Clone(all), skipped)
	if len(cases) == 0 {
		t.Fatalf("no case matches %q", *only)
	}
	images := imagesOf(t, cases)
	rack := nodes.Build(t, nodes.Config{Nodes: 1, Spare: 1, Flags: []string{kubectl.Flag}})
	reference := newSide(t, rack.Spare[0], peer.Kubernetes(t, rack.Spare[0], kubeletConfig, images...))
	cluster := fleet.Make(rack, t, 1)
	for _, image := range images {
		cluster.Load(image)
	}
	muster := newSide(t, rack.Nodes[0], kubectl.New(t, rack.Nodes[0]))

	// Cases mostly wait, so more of them run at once than -parallel would allow.
	var running errgroup.Group
	running.SetLimit(concurrentCases)
	for _, last := range []bool{false, true} {
		for _, b := range cases {
			if b.Last != last {
				continue
			}
			running.Go(func() error {
				t.Run(b.Name, func(t *testing.T) { compare(t, b, reference, muster, known[b.Name]) })
				return nil
			})
		}
		_ = running.Wait() // the subtests report the failures
	}
	if len(cases) == len(all) && !t.Failed() {
		checkShares(t, all, known)
	}
}

func skipped(b behavior) bool {
	return !regexp.MustCompile(*only).MatchString(b.Name)
}

// compare runs a case on both sides. reason is empty unless the case is known to differ.
func compare(t *testing.T, b behavior, reference, muster *side, reason string) {
	t.Helper()
	var got []string
	var wg sync.WaitGroup
	wg.Go(func() {
		var err error
		if got, err = muster.run(b); err != nil {
			got = append(got, fmt.Sprint("failed: ", err))
		}
	})
	want, err := reference.run(b)
	wg.Wait()
	switch diff := cmp.Diff(want, got); {
	case err != nil:
		t.Errorf("the case fails on Kubernetes: %v\nafter:\n%s", err, strings.Join(want, "\n"))
	case diff != "" && reason == "":
		t.Errorf("-Kubernetes +muster:\n%s", diff)
	case diff != "":
		t.Logf("known difference: %s\n%s", reason, diff)
	case reason != "":
		t.Error("the case matches: remove it from testdata/differences.yaml")
	}
}

// checkShares counts the matches of each group, after a run has confirmed the known differences.
func checkShares(t *testing.T, all []behavior, known map[string]string) {
	t.Helper()
	total, matches, unused := map[string]int{}, map[string]int{}, maps.Clone(known)
	for _, b := range all {
		total[b.group]++
		if known[b.Name] == "" {
			matches[b.group]++
		}
		delete(unused, b.Name)
	}
	for name := range unused {
		t.Errorf("testdata/differences.yaml lists %s, which is not a case", name)
	}
	for _, group := range slices.Sorted(maps.Keys(total)) {
		t.Logf("%s: %d of %d cases match", group, matches[group], total[group])
		if 100*matches[group] < requiredPercent*total[group] {
			t.Errorf("%s: less than %d%% match", group, requiredPercent)
		}
	}
}
