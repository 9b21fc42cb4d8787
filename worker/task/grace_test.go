package task

import (
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/proto/lifecycle"
)

// TestRequestedGracePeriod stops a task that ignores the stop signal. Its own grace period is 30 s.
func TestRequestedGracePeriod(t *testing.T) {
	const hook = "pre_stop{sleep{seconds:100}}"
	for name, tt := range map[string]struct {
		main string
		// The request comes "after" seconds after the stop has begun.
		after, grace, want time.Duration
	}{
		"shorter":                {"", 0, 5, 5},
		"longer":                 {"", 0, 50, 50},
		"forced":                 {"", 0, 0, 2},
		"shorter than the hook":  {hook, 0, 5, 7},
		"forced while stopping":  {"", 10, 0, 12},
		"forced during the hook": {hook, 10, 0, 14},
	} {
		synctest.Test(t, func(t *testing.T) {
			n, main := newNode(t), "stop_grace_period{seconds:30} "+tt.main
			n.raise(10)
			n.fake.Script("web", behaviour{IgnoreStop: true})
			n.run(n.fake, taskOf(t, lifecycle.Running, main, ""), assigned)
			defer n.stop()
			synctest.Wait()
			started := time.Now()
			if tt.after > 0 {
				n.order(taskOf(t, lifecycle.Shutdown, main, ""))
				time.Sleep(tt.after * time.Second)
			}
			deleted := taskOf(t, lifecycle.Shutdown, main, "")
			deleted.StopGrace = durationpb.New(tt.grace * time.Second)
			n.order(deleted)
			time.Sleep(time.Minute)
			if s := n.last(); s.GetState() != lifecycle.Shutdown || s.GetAt().AsTime().Sub(started) != tt.want*time.Second {
				t.Errorf("%s: got %v", name, s)
			}
		})
	}
}

func TestDrainLeavesHalfOfARequestedGracePeriod(t *testing.T) {
	onNode(t, "with an open connection", func(n *node) {
		n.raise(10)
		n.setConnections(1)
		n.launch(taskOf(n.t, lifecycle.Running, "", ""))
		time.Sleep(time.Minute)
		deleted, started := taskOf(n.t, lifecycle.Shutdown, "", ""), time.Now()
		deleted.StopGrace = durationpb.New(6 * time.Second)
		n.order(deleted)
		time.Sleep(time.Minute)
		if took := n.last().GetAt().AsTime().Sub(started); took != 3*time.Second {
			n.t.Errorf("the process was signaled after %s, want 3s", took)
		}
	})
}
