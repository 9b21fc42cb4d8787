package mtls

import (
	"context"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// clockTimeout limits the time request to one manager.
const clockTimeout = 2 * time.Second

// CheckClock queries the managers at addrs for the time, without a certificate. It returns an error
// if this node's clock is off by more than [Backdate], and nil if no manager responds. The response
// is unauthenticated, so use the result only for a message.
func CheckClock(ctx context.Context, addrs []string, opts ...grpc.DialOption) error {
	for _, addr := range addrs {
		waiting, cancel := context.WithTimeout(ctx, clockTimeout)
		resp, err := fetchRoot(waiting, addr, opts)
		cancel()
		if err == nil {
			return checkSkew(time.Now(), resp.GetNow())
		}
	}
	return nil
}

// checkSkew returns an error for a clock skew that certificates do not tolerate. Managers of
// earlier versions do not report the time.
func checkSkew(here time.Time, leader *timestamppb.Timestamp) error {
	skew := here.Sub(leader.AsTime())
	if leader == nil || skew.Abs() <= Backdate {
		return nil
	}
	direction := "ahead of"
	if skew < 0 {
		direction = "behind"
	}
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
		"this node's clock is %s %s the leader's (%s here, %s there); correct the one that is wrong",
		skew.Abs().Round(time.Minute), direction, here.UTC().Format(time.RFC3339), leader.AsTime().Format(time.RFC3339)))
}
