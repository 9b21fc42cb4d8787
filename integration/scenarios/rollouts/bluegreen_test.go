package rollouts

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/integration/needs"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
)

// routedImages records which images each node's mesh routes to.
type routedImages struct {
	mu sync.Mutex
	// seen lists the images that a node routed to, one entry per change: "v1", "v2", "v1+v2", or ""
	// for none.
	seen map[string][]string
}

// watchRoutedImages polls until stop is called. It polls twice as often as the fastest kernel can change, so it misses
// no change.
func watchRoutedImages(r *rollout) (c *routedImages, stop func()) {
	c = &routedImages{seen: make(map[string][]string)}
	ctx, cancel := context.WithCancel(r.ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			c.poll(r)
			time.Sleep(500 * time.Microsecond)
		}
	}()
	return c, func() {
		cancel()
		<-done
	}
}

func (c *routedImages) poll(r *rollout) {
	c.mu.Lock()
	defer c.mu.Unlock()
	tasks := r.Tasks("web")
	for _, n := range r.Nodes {
		if !r.Up(n) {
			continue
		}
		var images []string
		for _, t := range tasks {
			image := pod.Main(t.GetSpec()).GetImage()
			if len(network.Answering(t.GetAttachments())) > 0 && !slices.Contains(images, image) && n.Kernel.LeadsTo(netip.MustParseAddr(network.Answering(t.GetAttachments())[0])) {
				images = append(images, image)
			}
		}
		slices.Sort(images)
		now, before := strings.Join(images, "+"), c.seen[n.Name]
		if len(before) == 0 || before[len(before)-1] != now {
			c.seen[n.Name] = append(before, now)
		}
	}
}

// expect checks the sequence of images that each mesh routed to.
func (c *routedImages) expect(r *rollout, want ...string) {
	r.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.seen) != len(r.Nodes) {
		r.t.Errorf("only %d of %d nodes were checked", len(c.seen), len(r.Nodes))
	}
	for node, got := range c.seen {
		if !slices.Equal(got, want) {
			r.t.Errorf("the mesh on %s routed to %q, want %q", node, got, want)
		}
	}
}

// expectOneColour fails the test if any cluster state since the start routes to two images or to none. It does not
// check the kernels, because they are too slow to show a state that lasts for only one log entry.
func (r *rollout) expectOneColour() {
	r.t.Helper()
	for s := range r.History() {
		if s.Index < r.started {
			continue
		}
		images := make(map[string]int)
		for t := range s.Tasks() {
			if lifecycle.Serving(t) && !t.GetCanary() {
				images[pod.Main(t.GetSpec()).GetImage()]++
			}
		}
		if len(images) != 1 {
			r.t.Errorf("state %d routes to images %v, want exactly one", s.Index, images)
		}
	}
}

// blueGreen runs f with four replicas that are updated with four canaries, on nodes whose kernels
// take up to a second to change. No state may route to both old and new tasks.
func blueGreen(t *testing.T, promote clusterpb.UpdateConfig_Promote, f func(r *rollout, c *routedImages)) {
	t.Helper()
	cfg := &clusterpb.UpdateConfig{Canary: 4, Promote: promote, Monitor: scenario.Seconds(2), ProgressDeadline: scenario.Seconds(30)}
	withRollout(t, 4, cfg, func(r *rollout) {
		delay := time.Millisecond
		for _, n := range r.Nodes {
			n.Kernel.SetDelay(delay)
			delay *= 4 // up to 1 s
		}
		c, stop := watchRoutedImages(r)
		defer stop()
		f(r, c)
		r.expectOneColour()
	}, scenario.WithPublishedPort(8111))
}

// TestBulkBlueGreen checks that every node switches all traffic in one step.
func TestBulkBlueGreen(t *testing.T) {
	needs.Bulk(t)
	t.Run("promoted by the user", func(t *testing.T) {
		blueGreen(t, clusterpb.UpdateConfig_PROMOTE_MANUAL, func(r *rollout, c *routedImages) {
			r.update()
			r.awaitState(scenario.AtCanary)
			time.Sleep(time.Minute)
			if got := fmt.Sprint(r.images()); got != "map[v1:4 v2:4]" {
				t.Errorf("tasks by image before the promotion = %s, want 4 each of v1 and v2", got)
			}
			c.expect(r, "v1")
			r.control(controlpb.ControlRolloutRequest_ACTION_PROMOTE)
			r.awaitState(scenario.Completed)
			r.expectServing(map[string]int{"v2": 4})
			c.expect(r, "v1", "v2")
			if got := r.minServing(); got < 4 {
				t.Errorf("only %d slots served at a time", got)
			}
		})
	})
	t.Run("promoted automatically", func(t *testing.T) {
		blueGreen(t, clusterpb.UpdateConfig_PROMOTE_AUTO, func(r *rollout, c *routedImages) {
			r.update()
			r.awaitState(scenario.Completed)
			r.expectServing(map[string]int{"v2": 4})
			c.expect(r, "v1", "v2")
		})
	})
	t.Run("scaled while awaiting promotion", func(t *testing.T) {
		blueGreen(t, clusterpb.UpdateConfig_PROMOTE_MANUAL, func(r *rollout, c *routedImages) {
			r.update()
			r.awaitState(scenario.AtCanary)
			scenario.Scale(r.ctx, t, r.Cluster, "web", 6)
			r.Eventually("six canary tasks", func() bool { return r.images()["v2"] == 6 && r.state() == scenario.AtCanary })
			r.control(controlpb.ControlRolloutRequest_ACTION_PROMOTE)
			r.awaitState(scenario.Completed)
			r.expectServing(map[string]int{"v2": 6})
			c.expect(r, "v1", "v2")
		})
	})
	t.Run("overtaken", func(t *testing.T) {
		blueGreen(t, clusterpb.UpdateConfig_PROMOTE_MANUAL, func(r *rollout, c *routedImages) {
			r.Script("v3", scenario.SlowImage())
			r.update()
			r.awaitState(scenario.AtCanary)
			r.UpdateService("web", func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Image = "v3" })
			r.Eventually("the next canaries", func() bool { return r.images()["v3"] == 4 && r.state() == scenario.AtCanary })
			r.control(controlpb.ControlRolloutRequest_ACTION_PROMOTE)
			r.awaitState(scenario.Completed)
			r.expectServing(map[string]int{"v3": 4})
			c.expect(r, "v1", "v3")
		})
	})
}

// TestBulkBlueGreenThatFails checks that a failed update never moves traffic.
func TestBulkBlueGreenThatFails(t *testing.T) {
	needs.Bulk(t)
	late := scenario.SlowImage()
	late.ExitAfter, late.Exit = 5*time.Minute, scenario.Exit(1)
	for name, b := range map[string]func(r *rollout){
		"crashes":                        func(r *rollout) { r.Script("v2", crashes()) },
		"never healthy":                  func(r *rollout) { r.Script("v2", neverHealthy()) },
		"never ready":                    func(r *rollout) { r.Script("v2", neverReady()) },
		"fails while awaiting promotion": func(r *rollout) { r.Script("v2", late) },
		"one node cannot run it":         func(r *rollout) { r.Nodes["w1"].Runtime.Script("v2", crashes()) },
	} {
		t.Run(name, func(t *testing.T) {
			blueGreen(t, clusterpb.UpdateConfig_PROMOTE_MANUAL, func(r *rollout, c *routedImages) {
				b(r)
				before := scenario.IDs(r.Serving("web"))
				r.update()
				r.awaitState(scenario.RollbackCompleted)
				r.expectServing(map[string]int{"v1": 4})
				if !scenario.ContainsAll(scenario.IDs(r.Serving("web")), before...) {
					t.Error("old tasks were replaced")
				}
				c.expect(r, "v1")
			})
		})
	}
}

// TestSeededBlueGreenSurvivesKillingTheLeader kills the leader around the traffic switch.
func TestSeededBlueGreenSurvivesKillingTheLeader(t *testing.T) {
	for _, seed := range scenario.Seeds(t, 3) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			blueGreen(t, clusterpb.UpdateConfig_PROMOTE_AUTO, func(r *rollout, c *routedImages) {
				r.update()
				random := scenario.Random(seed, 1)
				for range 4 {
					leader := r.Leader()
					r.CrashAtEntry(leader, random.Uint64N(25)+1, 3*time.Second)
					time.Sleep(time.Second)
					r.Restart(leader)
				}
				r.awaitState(scenario.Completed)
				r.expectServing(map[string]int{"v2": 4})
				c.expect(r, "v1", "v2")
			})
		})
	}
}

// TestCanariesShareTheTraffic uses fewer canaries than replicas.
func TestCanariesShareTheTraffic(t *testing.T) {
	cfg := &clusterpb.UpdateConfig{Canary: 1, Monitor: scenario.Seconds(2), Parallelism: proto.Uint32(0)}
	withRollout(t, 4, cfg, func(r *rollout) {
		c, stop := watchRoutedImages(r)
		defer stop()
		r.update()
		r.awaitState(scenario.AtCanary)
		time.Sleep(time.Minute)
		c.expect(r, "v1", "v1+v2")
	}, scenario.WithPublishedPort(8111))
}
