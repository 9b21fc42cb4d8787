package dashboard_test

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/visitor"
)

func TestDashboardActionsReturnWarnings(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		c.WorkDir = c.T().TempDir()
		runOnM1(ctx, c, "swarm backup keygen key", "swarm backup schedule set -R key.pub --schedule @yearly "+filepath.Join(c.WorkDir, "bucket"))
		const mount = "source=data,target=/d,volume-label=muster.backup=daily,volume-label=muster.backup.keep="
		runOnM1(ctx, c, "service create --name db --label com.docker.stack.namespace=shop --mount "+mount+"2 --constraint node.hostname!=w* app:1",
			"service update --image app:2 --mount-add "+mount+"30 db", "service create --name web app:1")
		admin := visitor.WithLink(c, session.Admin)
		admin.Expect(fmt.Sprint("POST /services/db/rollback?version=", c.Service("db").GetVersion()), 200, "the history of backups shrinks")
		for _, action := range []string{"/services/db/scale?replicas=1", "/services/db/restart", "/stacks/shop/restart"} {
			admin.Expect("POST "+action, 200, "excludes no node")
		}
		if body := admin.Expect("POST /services/web/restart", 200).Body.String(); body != "" {
			t.Errorf("an action without warnings returns %q", body)
		}
	})
}
