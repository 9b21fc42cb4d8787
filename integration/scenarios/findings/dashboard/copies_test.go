package dashboard_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/visitor"
)

func TestDashboardListsCopiesOfLostVolume(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		admin := visitor.WithLink(c, session.Admin)
		runOnM1(ctx, c, "volume create --standby w2 data", "service create --name db --constraint node.hostname==w1 --mount source=data,target=/d nginx:1")
		time.Sleep(10 * time.Second)
		admin.Expect("GET /volumes/data", 200, "a failover to the standby would be rejected", "!All copies")
		runOnM1(ctx, c, "service rm db")
		time.Sleep(10 * time.Second)
		if got := confirmation(admin, "/volumes/data"); !strings.Contains(got, "Also deleted: standby on node w2") {
			c.T().Errorf("the confirmation is %q", got)
		}
		c.PowerOff(c.Nodes["w1"])
		runOnM1(ctx, c, "node rm --force w1")
		admin.Expect("GET /volumes/data", 200, "volume on node w1, missing standby on node w2, .* the newest available muster volume failover data", "!--empty")
	})
}

func TestDashboardListsSnapshots(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		admin := visitor.WithLink(c, session.Admin)
		c.Registry.Push("app:1", "first")
		runOnM1(ctx, c, "service create -q --name db --constraint node.hostname==w1 --mount src=data,dst=/d --image-updates notify app:1")
		admin.Expect("GET /volumes/data", 200, "The volume has no snapshots")
		c.Registry.Push("app:1", "second")
		runOnM1(ctx, c, "volume snapshot create --name mine data", "service update-image -q db", "service rollback -q db", "service rm db")
		time.Sleep(time.Minute)
		admin.Expect("GET /volumes/data", 200, `image-update\.db\.\S+ held .* mine .* w1`, "!mine held")
		c.PowerOff(c.Nodes["w1"])
		admin.Expect("GET /volumes/data", 200, "A node has not listed its snapshots")
	})
}
