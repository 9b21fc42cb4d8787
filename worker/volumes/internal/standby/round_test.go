package standby

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/dispatcher/rpcerror"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestRoundsOverPauseLimitAreRare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interval = 5 * time.Second
		for cause, delays := range map[error][]time.Duration{
			errdefs.ErrAborted:     {interval, 10 * time.Minute},
			errdefs.ErrUnavailable: {interval, interval},
		} {
			k := New(Config{Dir: t.TempDir(), Changed: func() {}})
			for _, want := range delays {
				r := &round{Keeper: k, order: &clusterpb.VolumeStandby{Interval: durationpb.New(interval)}, names: []string{"data"}, started: time.Now()}
				time.Sleep(time.Minute)
				r.conclude(t.Context(), rpcerror.FromWire(rpcerror.ToWire(cause)))
				if got := k.untilDue("data"); got != want {
					t.Errorf("%v: the next round is in %v, want %v", cause, got, want)
				}
			}
		}
	})
}
