package volumes

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// discardedExport is a backup stream that discards its data.
type discardedExport struct {
	nodepb.VolumeDataService_ExportVolumeServer
}

func (discardedExport) Context() context.Context { return context.Background() }

func (discardedExport) Send(*nodepb.ExportVolumeResponse) error { return nil }

func TestBackupWaitsForRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := Server{Store: New(t.TempDir())}
		backup := func() error { return s.ExportVolume(&nodepb.ExportVolumeRequest{Name: "data"}, discardedExport{}) }
		if _, err := s.Store.Volume(t.Context(), "task", 0, &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{Name: "data"}}); err != nil {
			t.Fatal(err)
		}
		if err := backup(); !errdefs.IsFailedPrecondition(err) {
			t.Errorf("with a task that still uses the volume: %v", err)
		}
		released := make(chan error, 1)
		time.AfterFunc(time.Second, func() { released <- s.Store.Release("task", nil) })
		if err := backup(); err != nil {
			t.Errorf("with a task that is being cleaned up: %v", err)
		}
		if err := <-released; err != nil {
			t.Error(err)
		}
	})
}
