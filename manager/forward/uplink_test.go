package forward

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
)

func TestCanceledCallDoesNotAffectOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := &Uplink{Reach: func(ctx context.Context) (*grpc.ClientConn, error) {
			select {
			case <-ctx.Done():
				return nil, ctx.Err()
			case <-time.After(2 * time.Second):
				return nil, errdefs.ErrUnavailable
			}
		}}
		impatient, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		first := make(chan error, 1)
		go func() {
			_, err := u.await(impatient)
			first <- err
		}()
		synctest.Wait()
		if _, err := u.await(t.Context()); !errdefs.IsUnavailable(err) {
			t.Errorf("the second call: %v, want the outcome of the attempt", err)
		}
		if err := <-first; !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the first call: %v, want its own deadline", err)
		}
	})
}
