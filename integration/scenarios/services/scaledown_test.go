package services

import (
	"context"
	"slices"
	"testing"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/lifecycle"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
)

func TestScaleDownKeepsTheLowestMembers(t *testing.T) {
	for name, command := range map[string]string{
		"scale":         "service scale -q shop=2",
		"with an image": "service update -q --replicas 2 --image nginx:2 shop",
	} {
		t.Run(name, func(t *testing.T) {
			cluster.Run(t, cluster.Config{Managers: 1, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
				scenario.RunOnM1(ctx, c, "service create -q --name shop --replicas 3 --route shop.test,tls=off --mount src=data-{{.Task.Slot}},dst=/data nginx:1")
				svc, _ := c.State().ServiceByName("shop")
				tasks := make(map[string]*scenario.Outcomes)
				for task := range c.State().TasksOf(svc.GetId()) {
					tasks[task.GetId()] = &scenario.Outcomes{Served: 20}
					if task.GetSlot() == 1 {
						tasks[task.GetId()] = &scenario.Outcomes{Failed: 20}
					}
				}
				traffic := []*routestatspb.RouteTraffic{{Host: "shop.test", Path: "/", OwnerId: svc.GetId(), Tasks: tasks}}
				c.Nodes["w1"].RouteTraffic.Store(&traffic)
				scenario.Operator{Cluster: c}.Run(c.Nodes["m1"], "service update --plan --replicas 2 shop", 0, "3         remove")

				scenario.RunOnM1(ctx, c, command)
				var slots []uint32
				for task := range c.State().TasksOf(svc.GetId()) {
					if lifecycle.Wanted(task) {
						slots = append(slots, task.GetSlot())
					}
				}
				slices.Sort(slots)
				if !slices.Equal(slots, []uint32{1, 2}) {
					c.T().Errorf("the slots %v remain, want 1 and 2", slots)
				}
			})
		})
	}
}
