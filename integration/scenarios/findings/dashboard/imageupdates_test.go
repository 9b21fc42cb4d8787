package dashboard_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/visitor"
	"github.com/muster/muster/proto/pod"
)

func TestPendingImageUpdateIsShownAndApplied(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		admin, deployer := visitor.WithLink(c, session.Admin), visitor.AsUser(c, "ci", "deployer")
		first := c.Registry.Push("app:1", "first")
		runOnM1(ctx, c, "service create -q --name web --cap-add SYS_ADMIN app:1")
		second := c.Registry.Push("app:1", "second")
		runOnM1(ctx, c, "service update -q --image-updates notify web")
		c.Eventually("the first check", func() bool { return len(c.Service("web").GetImageChecks()) > 0 })
		runs := func() string { return pod.Pinned(c.Service("web").GetImages(), "app:1") }

		expectMarkup(c.T(), admin, "/services/-/image-updates", "outdated", `action="/services/web/update-image"`)
		expectMarkup(c.T(), admin, "/services/web", "Apply new image")
		scoped := visitor.AsUser(c, "team", "deployer,name=web")
		expectMarkup(c.T(), scoped, "/services", `href="/services/-/image-updates"`)
		expectMarkup(c.T(), scoped, "/services/-/image-updates", "outdated")
		if w := deployer.Send("POST /services/web/update-image"); w.Code != http.StatusForbidden || runs() != first {
			c.T().Errorf("a deployer's update of a privileged service has status %d, and it runs %s", w.Code, runs())
		}
		if w := admin.Send("POST /services/web/update-image"); runs() != second {
			c.T().Errorf("the service runs %s after: %d %s", runs(), w.Code, w.Body)
		}
	})
}
