package node

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/gateway/dashboard/internal/chart"
	"github.com/muster/muster/gateway/dashboard/internal/observe"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/api/samples"
	samplespb "github.com/muster/muster/proto/samples/v1"
)

// maxDiskAge is the age up to which a sample counts as the current usage of a disk.
const maxDiskAge = 3 * samples.Resolution

// disk is the usage of the file system that has a directory of the node.
type disk struct {
	Path string
	Resource
}

// loadDisks returns the disks of a node. It returns none if the node has no recent sample, or does not respond in time.
func loadDisks(ctx context.Context, r *ui.Request, nodeID string) (disks []disk) {
	ctx, cancel := context.WithTimeout(ctx, usageTimeout)
	defer cancel()
	ctx, cancel = r.UntilFirstPaint(ctx)
	defer cancel()
	h, _ := observe.History(ctx, r, &samplespb.GetHistoryRequest{ // the Stats tab shows the error
		Since: timestamppb.New(time.Now().Add(-maxDiskAge)), NodeIds: []string{nodeID},
		Selector: &samplespb.Selector{Kinds: []samplespb.Kind{samples.Disk}},
	})
	for _, s := range h.Series {
		if points := s.GetPoints(); len(points) > 0 {
			latest := points[len(points)-1]
			usage := Resource{Used: float64(latest.GetDiskBytes()), Capacity: float64(latest.GetCapacityBytes()), format: chart.Bytes.Format}
			disks = append(disks, disk{s.GetSubject().GetName(), usage})
		}
	}
	return disks
}
