package nodes

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestUnhealthyNodeGetsNoNewTasks checks that an unhealthy node reports its condition, gets no new
// tasks, keeps its existing tasks and becomes ready again automatically.
func TestUnhealthyNodeGetsNoNewTasks(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 2, 1)
	first, other := c.Nodes[0], c.Nodes[1]
	c.Load(pack.Busybox("busybox:latest"))
	first.MustMuster("service", "create", "-q", "--replicas", "2", "--name", "idle", "--stop-grace-period", "1s", "busybox:latest", "sleep", "1000000")
	before := fleet.IDs(c.Running(first, "idle"))

	run := func(command string) error {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, err := other.Output(ctx, "sh", "-ec", command)
		return err
	}
	signal := func(s unix.Signal) error {
		p, err := other.Process("containerd")
		if err != nil {
			return err
		}
		return unix.Kill(p.PID, s)
	}
	tests := []struct {
		name       string
		harm, heal func() error
		want       string
	}{
		{
			"another tunnel uses the VNI",
			func() error {
				// The daemon recreates its device within milliseconds, so retry until we win the race.
				return run("until ip link add other type vxlan id 4097 dstport 4789 2>/dev/null; do ip link del mu0 2>/dev/null || true; done")
			},
			func() error { return run("ip link del other") },
			"data plane: add device mu0",
		},
		{
			"containerd hangs",
			func() error { return signal(unix.SIGSTOP) },
			func() error { return signal(unix.SIGCONT) },
			"containerd: is not responding at",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if err := tt.harm(); err != nil {
				t.Fatal(err)
			}
			c.Eventually("the node to be unwell", 30*time.Second, func() error {
				r := first.Muster("node", "ls")
				if !strings.Contains(r.Stdout, "Unwell") || !strings.Contains(r.Stderr, other.Name+": "+tt.want) {
					return fmt.Errorf("node ls printed:\n%s%s", r.Stdout, r.Stderr)
				}
				return nil
			})
			first.MustMuster("service", "scale", "idle=4")
			for _, task := range c.Running(first, "idle") {
				if task.Node == other.Name && !strings.Contains(strings.Join(before, " "), task.ID) {
					t.Errorf("task %s was placed on the unwell node", task.Name)
				}
			}
			if err := tt.heal(); err != nil {
				t.Fatal(err)
			}
			c.Eventually("the node to be ready", 60*time.Second, func() error {
				if r := first.Muster("node", "ls"); strings.Contains(r.Stdout, "Unwell") {
					return errors.New(r.Stdout + r.Stderr)
				}
				return nil
			})
			first.MustMuster("service", "scale", "idle=2")
		})
	}
}
