package findings

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/worker/executor/executortest"
)

func TestTimelineHidesTheRemovedServicesOfOtherTeams(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		c.Script("blocked", executortest.Behaviour{StartErr: errors.New("port 80 is in use by service vault, and port 81 by service cart")})
		const inShop = "service create -d --label com.docker.stack.namespace=shop "
		scenario.RunOnM1(ctx, c, "service create -q --name vault nginx", inShop+"--name cart nginx", inShop+"--name shop_app blocked")
		time.Sleep(3 * time.Minute)
		alice := scenario.ConnectUser(ctx, c, "alice", "viewer,stack=shop")
		defer alice.Close()
		alice.Expect(ctx, `GetTimeline name:"shop_app"`, scenario.Succeeds, "service cart", "!vault")
		scenario.RunOnM1(ctx, c, "service rm vault cart")
		time.Sleep(time.Minute)
		alice.Expect(ctx, `GetTimeline name:"shop_app"`, scenario.Succeeds, "service cart", "!vault")
	})
}

func TestFindingEndsWhenItsHostPassesToAnotherTeam(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		o := scenario.Operator{Cluster: c}
		for _, name := range []string{"shop", "bank"} {
			o.RunWithInput("m1", "services: {web: {image: nginx}}", "stack deploy -c - "+name, 0, "")
		}
		scenario.RunOnM1(ctx, c, "service update -q --route-add www.test,tls=off bank_web")
		serveRequests(c, "bank_web", &scenario.Outcomes{Failed: 20}, nil)
		time.Sleep(time.Minute)
		scenario.RunOnM1(ctx, c, "service update -d --route-rm www.test bank_web", "service update -d --route-add www.test,tls=off shop_web")
		time.Sleep(time.Minute)
		expectTimeline(c, "bank", "route-failing")
		alice := scenario.ConnectUser(ctx, c, "alice", "viewer,stack=shop")
		defer alice.Close()
		alice.Expect(ctx, "GetTimeline", scenario.Succeeds, "!route-failing")
	})
}
