// Package removal lets a network, secret or config be removed right after the services
// that used it, as "docker stack rm" does. Docker takes it away from tasks that are
// still stopping. muster refuses that, so the request waits for them.
package removal

import (
	"context"
	"time"

	"github.com/containerd/errdefs"

	controlpb "github.com/muster/muster/proto/control/v1"
)

const (
	// patience bounds the wait for tasks to stop.
	patience = 2 * time.Minute
	// Timeout bounds a whole request that waits, and then removes.
	Timeout = patience + time.Minute
)

// User is a service that uses an object, or whose tasks still do.
type User interface{ GetServiceId() string }

// Await waits for as long as all users of an object are services that were removed. It
// fails only if it cannot ask: an object that is still in use is for the managers to refuse.
func Await[U User](ctx context.Context, services controlpb.ServiceServiceClient, users func() ([]U, error)) error {
	deadline := time.Now().Add(patience)
	for delay := 50 * time.Millisecond; time.Now().Before(deadline); delay = min(delay*3/2, time.Second) {
		left, err := users()
		if err != nil || len(left) == 0 {
			return err
		}
		for _, u := range left {
			if _, err := services.GetService(ctx, &controlpb.GetServiceRequest{Service: u.GetServiceId()}); !errdefs.IsNotFound(err) {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(delay):
		}
	}
	return nil
}
