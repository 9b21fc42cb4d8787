package images

import (
	"cmp"
	"context"
	"math"
	"net/http"
	"strconv"

	"github.com/moby/moby/api/types/registry"

	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/text"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func (a api) search(ctx context.Context, c *rest.Call) error {
	limit, errLimit := c.Int("limit", 0)
	auth, errAuth := c.RegistryAuth()
	selected, errFilters := searchFilter(c)
	if err := cmp.Or(errLimit, errAuth, errFilters); err != nil {
		return err
	}
	r, err := a.node.SearchRegistry(ctx, &controlpb.SearchRegistryRequest{
		Term: c.Query.Get("term"), Limit: int32(max(math.MinInt32, min(limit, math.MaxInt32))), RegistryAuth: auth,
	})
	if err != nil {
		return err
	}
	list := []registry.SearchResult{}
	for _, found := range r.GetResults() {
		if selected(found) {
			list = append(list, registry.SearchResult{Name: found.GetName(), Description: found.GetDescription(), StarCount: int(found.GetStars()), IsOfficial: found.GetOfficial()})
		}
	}
	return c.JSON(http.StatusOK, list)
}

func searchFilter(c *rest.Call) (selected func(*controlpb.SearchResult) bool, err error) {
	f, err := c.Filters("is-automated", "is-official", "stars")
	official, errOfficial := filter.Bool(f, "is-official", false)
	automated, errAutomated := filter.Bool(f, "is-automated", false) // Docker Hub no longer sets this flag
	var stars int64
	for _, written := range f["stars"] {
		n, err := strconv.ParseInt(written, 10, 64)
		if err != nil {
			return nil, rest.Invalidf("invalid filter stars=%s: must be an integer", text.Quote(written))
		}
		stars = max(stars, n)
	}
	return func(r *controlpb.SearchResult) bool {
		return !automated && r.GetStars() >= stars && (len(f["is-official"]) == 0 || r.GetOfficial() == official)
	}, cmp.Or(err, errOfficial, errAutomated)
}
