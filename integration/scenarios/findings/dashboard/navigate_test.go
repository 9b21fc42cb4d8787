package dashboard_test

import (
	"context"
	"testing"

	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/visitor"
)

func TestBrowserReceivesTheStatusOfTheContent(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1}, func(_ context.Context, c *cluster.Cluster) {
		v := visitor.WithLink(c, session.Admin)
		v.Header.Set("Sec-Fetch-Mode", "navigate")
		v.Expect("GET /services", 200)
		v.Expect("GET /events?show=nothing", 400)
		v.Expect("GET /images/sha256:0", 404)
		v.Expect("GET /services/missing", 404)
		v.Expect("GET /missing", 404)
	})
}
