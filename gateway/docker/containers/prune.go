package containers

import (
	"context"
	"net/http"
	"time"

	"github.com/moby/moby/api/types/container"

	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/gateway/docker/rest"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// prune removes the standalone containers that are not running. The containers of tasks remain in their services'
// history.
func (l lifecycleAPI) prune(ctx context.Context, c *rest.Call) error {
	values, err := c.Filters("label", "label!", "until")
	if err != nil {
		return err
	}
	selected, err := filter.Prune(values, time.Now())
	if err != nil {
		return err
	}
	all, err := fetchStandalone(ctx, l.shared.containers)
	if err != nil {
		return err
	}
	var report container.PruneReport
	for _, v := range all {
		if v.running() || !selected(v.labels(), v.created()) {
			continue
		}
		switch err := l.removeWithExecs(ctx, &standalonepb.RemoveContainerRequest{ContainerId: v.id()}); {
		case err == nil:
			report.ContainersDeleted = append(report.ContainersDeleted, v.id())
			report.SpaceReclaimed += uint64(v.GetSize().GetWrittenBytes())
		case !filter.LostRace(err):
			return err
		}
	}
	return c.JSON(http.StatusOK, report)
}
