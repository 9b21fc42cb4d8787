package kubernetes

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/worker/executor/executortest"
)

func TestKubeWritesWarnOfGuardsAndJobs(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		socket := scenario.DialSocket(c, c.Leader())
		defer socket.Close()
		web := func(image, fields string) string {
			return scenario.KubeWrite("shop", fmt.Sprintf(`put{resource:"deployments" name:"web"} %s objects{services{spec{name:"shop_web" OWNED `+
				`replicated{replicas:1} update{check_ports:false} task{PODS containers{image:%q}}}}}`, fields, image))
		}
		socket.Expect(ctx, web("app:1", ""), scenario.Succeeds, "!port check")
		socket.Expect(ctx, web("app:2", ""), scenario.Succeeds, "!port check")
		const balancer = `balancers{name:"web" network:"kubernetes" selector{} ports{port:80 target:80}}`
		socket.Expect(ctx, web("app:3", balancer), scenario.Succeeds,
			"shop_web is updated without the port check; .* annotation muster.kubernetes.io/update-port-check")

		time.Sleep(time.Minute)
		c.Script("migrate", executortest.Behaviour{ExitAfter: time.Second})
		socket.Expect(ctx, scenario.KubeWrite("shop", `put{resource:"jobs" name:"migrate"} objects{services{spec{name:"shop_migrate_job" OWNED `+
			`replicated_job{completions:1} task{PODS containers{image:"migrate"}}}}}`), scenario.Succeeds)
		time.Sleep(time.Minute)
		socket.Expect(ctx, web("app:4", ""), scenario.Succeeds, "!shop_migrate_job")
		socket.Expect(ctx, web("app:3", "undo:true"), scenario.Succeeds, "job shop_migrate_job has completed", "!port check")
	})
}
