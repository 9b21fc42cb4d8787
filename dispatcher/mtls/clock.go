package mtls

import (
	"context"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// clockTimeout bounds asking one manager for the time.
const clockTimeout = 2 * time.Second

// CheckClock asks the managers at addrs for the time, without a certificate, and says
// so if this node's clock is more than [Backdate] off. It returns nil if none answers.
// Anybody may have answered: the result is good for a message only.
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

// checkSkew names a difference between the clocks that certificates do not allow
// for. Managers of earlier versions do not tell the time.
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
