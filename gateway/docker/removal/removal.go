// Package removal lets a network, secret or config be removed right after the services that used it, as "docker stack
// rm" does. Docker removes the object while tasks are still stopping. muster's managers reject such a removal of a
// network, and before state format 7 also of a secret or config, so the request waits for the tasks to stop.
package removal

import (
	"context"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/wait"
	controlpb "github.com/muster/muster/proto/control/v1"
)

const (
	// taskStopTimeout limits the wait for tasks to stop.
	taskStopTimeout = 2 * time.Minute
	// Timeout limits the entire request: the wait and the removal.
	Timeout = taskStopTimeout + time.Minute
)

// User is a service that uses an object, or whose tasks still use the object.
type User interface{ GetServiceId() string }

// Await waits for an object to become unused. It waits only for the tasks of removed services, because those tasks are
// about to stop. If an existing service uses the object, Await returns immediately. It returns an error only if a query
// fails or ctx is done. If the object is still in use afterwards, the managers reject its removal.
func Await[U User](ctx context.Context, services controlpb.ServiceServiceClient, users func() ([]U, error)) error {
	deadline := time.Now().Add(taskStopTimeout)
	delays := wait.Exact(50*time.Millisecond, time.Second).WithFactor(1.5)
	for time.Now().Before(deadline) {
		left, err := users()
		if err != nil || len(left) == 0 {
			return err
		}
		for _, u := range left {
			if _, err := services.GetService(ctx, &controlpb.GetServiceRequest{Service: u.GetServiceId()}); !errdefs.IsNotFound(err) {
				return err
			}
		}
		if !wait.Sleep(ctx, delays.Next()) {
			return ctx.Err()
		}
	}
	return nil
}
