package dashboard_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/visitor"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor/executortest"
)

func TestRollbackSkipsARestartAndWarnsOfAMigration(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		c.Script("migrate", executortest.Behaviour{ExitAfter: time.Second})
		const inShop = " --label com.docker.stack.namespace=shop "
		runOnM1(ctx, c, "service create -q --name web"+inShop+"nginx:1", "service update -q --image nginx:2 web",
			"service create -q --name migrate --mode replicated-job"+inShop+"migrate", "service restart -q web")

		operator := visitor.WithLink(c, session.Operator)
		expectMarkup(t, operator, "/services/web", "Roll web back to revision 1")
		operator.Expect("GET /services/web/history?to=1", 200,
			"job migrate has completed .* Roll back to revision 1", "Revision 3 current restart", "!Revision 2 restart")
		operator.Expect(fmt.Sprint("POST /services/web/rollback?to=1&version=", c.Service("web").GetVersion()), 200)
		if image := pod.Main(c.Service("web").GetSpec().GetTask()).GetImage(); image != "nginx:1" {
			t.Errorf("the rollback restored %s", image)
		}
	})
}
