package ui

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/muster/muster/client"
	systempb "github.com/muster/muster/proto/system/v1"
)

// measureTimeout limits the wait for the nodes. A node that has failed but is not yet marked as down never responds.
const measureTimeout = 10 * time.Second

// Measure queries the nodes for the items on their disks, which is too expensive for a live page. It returns a warning
// for the nodes that did not respond in time.
func Measure(ctx context.Context, r *Request, request *systempb.ListItemsRequest) (items []*systempb.Item, warnings []string, err error) {
	limited, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	items, warnings, err = client.ListItems(limited, systempb.NewSystemServiceClient(r.Conn), request, io.Discard)
	if deadline, _ := limited.Deadline(); err != nil && ctx.Err() == nil && !time.Now().Before(deadline) {
		return items, append(warnings, fmt.Sprintf(`not every node responded within %s; "muster system df -v" waits longer`, measureTimeout)), nil
	}
	return items, warnings, err
}
