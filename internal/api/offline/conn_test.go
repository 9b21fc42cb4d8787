package offline

import (
	"context"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/muster/muster/proto/call"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// manager fails the calls that set FailFast with err, and serves all others.
type manager struct {
	grpc.ClientConnInterface
	err error
}

func (m manager) Invoke(ctx context.Context, _ string, _, _ any, _ ...grpc.CallOption) error {
	md, _ := metadata.FromOutgoingContext(ctx)
	if Requested(metadata.NewIncomingContext(ctx, md)) {
		return m.err
	}
	return nil
}

func TestNoWriteFollowsAStaleRead(t *testing.T) {
	for name, tt := range map[string]struct {
		err                     error
		failFast, reads, writes bool
		warnings                int
	}{
		"online":             {reads: true, writes: true},
		"election":           {err: call.ErrNoLeader(), writes: true},
		"offline":            {err: Err(), reads: true, warnings: 1},
		"restarted":          {err: ErrSinceStart(), warnings: 1},
		"explicit fail-fast": {err: Err(), failFast: true, writes: true},
	} {
		t.Run(name, func(t *testing.T) {
			warnings := 0
			volumes := controlpb.NewVolumeServiceClient(&Conn{ClientConnInterface: manager{err: tt.err}, Warn: func(string) { warnings++ }})
			ctx := t.Context()
			if tt.failFast {
				ctx = FailFast(ctx)
			}
			for range 2 {
				if _, err := volumes.GetVolume(ctx, nil); (err == nil) != tt.reads {
					t.Errorf("the read returned %v", err)
				}
			}
			if _, err := volumes.RemoveVolume(t.Context(), nil); (err == nil) != tt.writes || warnings != tt.warnings {
				t.Errorf("the write returned %v after %d warnings", err, warnings)
			}
		})
	}
}
