package volumes

import (
	"context"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Freezer suspends the tasks and standalone containers that write to volumes.
type Freezer interface {
	// Freeze calls frozen while the writers are suspended, and returns how long they were. If that takes longer than
	// limit, it resumes them, cancels the call, waits for it and returns an error. If hooks run before the writers are
	// suspended, Freeze calls catchUp after those hooks.
	Freeze(ctx context.Context, writerIDs []string, limit time.Duration, catchUp, frozen func(context.Context) error) (time.Duration, error)
}

// assessor is a [Freezer] that lets some writers keep running.
type assessor interface {
	Consistency(ctx context.Context, writerIDs []string) (clusterpb.Consistency, error)
}
