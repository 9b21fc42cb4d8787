package dashboard_test

import (
	"context"
	"testing"

	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/visitor"
)

func TestUserPageListsTrusts(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		admin, ci := visitor.WithLink(c, session.Admin), visitor.AsUser(c, "ci", "deployer,stack=shop")
		runOnM1(ctx, c, "user trust add ci main --issuer https://gitlab.com --claim project_id=4711 --claim ref=main --ttl 2h")
		want := []string{"https://gitlab.com", "project_id=4711 ref=main", "2h0m0s", "muster user trust"}
		expectMarkup(c.T(), admin, "/users/ci", want...)
		expectMarkup(c.T(), ci, "/account", want...)
	})
}
