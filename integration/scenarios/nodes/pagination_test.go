package nodes

import (
	"context"
	"fmt"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/client"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// TestPaginationAcrossManagers checks that a listing started on one manager continues on another, and
// that the API rejects an invalid page token.
func TestPaginationAcrossManagers(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3}, func(ctx context.Context, c *cluster.Cluster) {
		for i := range 5 {
			c.CreateService(fmt.Sprint("web", i), 1)
		}
		seen, token := make(map[string]bool), ""
		for page := 0; page == 0 || token != ""; page++ {
			at := c.Managers()[page%3]
			r, err := scenario.Services(c.On(at)).ListServices(ctx, &controlpb.ListServicesRequest{PageSize: 2, PageToken: token})
			if err != nil || len(r.GetServices()) > 2 {
				t.Fatalf("page %d at %s: %v, %v", page, at.Name, r, err)
			}
			for _, s := range r.GetServices() {
				seen[s.GetService().GetSpec().GetName()] = true
			}
			token = r.GetNextPageToken()
		}
		all, err := client.ListServices(ctx, scenario.Services(c.Control()))
		if len(seen) != 5 || len(all) != 5 || err != nil {
			t.Errorf("listed %d services page by page and %d in one call, %v; want 5 each", len(seen), len(all), err)
		}
		for _, m := range c.Managers() {
			_, err := scenario.Services(c.On(m)).ListServices(ctx, &controlpb.ListServicesRequest{PageToken: "nonsense"})
			if !errdefs.IsInvalidArgument(err) {
				t.Errorf("invalid page token on %s: %v, want invalid argument", m.Name, err)
			}
		}
	})
}
