package daemon

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/daemon/address"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/worker/volumes"
)

// No worker runs in this test, as on a member that is locked or halted.
func TestVolumesAfterRestart(t *testing.T) {
	for _, member := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			data, draft := filepath.Join(dir, "volumes", "data"), filepath.Join(dir, "volumes", ".new-1")
			err := errors.Join(os.MkdirAll(data, 0o700), os.Mkdir(draft, 0o700), os.WriteFile(filepath.Join(data, "volume.json"), []byte("{}"), 0o600))
			if member {
				err = errors.Join(err, address.Settings{}.Save(dir))
			}
			store, errStore := (&runtime{cfg: Config{StateDir: dir}}).volumeStore()
			if err := errors.Join(err, errStore); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			if _, err := os.Stat(draft); err == nil {
				t.Errorf("member %t: the draft of the previous daemon remains", member)
			}
			store.Publish = func(*eventspb.Event) {}
			if err := (volumes.Local{Store: store}).Remove("data"); member && !errdefs.IsFailedPrecondition(err) || !member && err != nil {
				t.Errorf("member %t: removal of a service's volume: %v", member, err)
			}
		})
	}
}
