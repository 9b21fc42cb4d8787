package volumes

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// prepareClaim completes a new volume if it belongs to a PersistentVolumeClaim.
func prepareClaim(v directory, want *clusterpb.VolumeSpec) error {
	switch host := kubename.HostDirectory(want); {
	case kubename.Claim(want.GetLabels()) == "":
		return nil
	case kubename.IsUnbound(want.GetOptions()) || kubename.IsStatic(want.GetLabels()):
		return errors.New("its claim is not bound to a PersistentVolume")
	case host != "":
		if err := prepareHostDirectory(host, want.GetLabels()[kubename.CreateLabel] != ""); err != nil {
			return fmt.Errorf("the directory of its PersistentVolume: %w", err)
		}
		return nil
	}
	return v.openToAllUsers()
}

// openToAllUsers lets any user of a container write to a volume. Manifests expect this of a new claim, as in k3s. The
// host's users cannot enter the parent directory.
func (v directory) openToAllUsers() error {
	return cmp.Or(os.Chmod(v.data(), 0o777), syncPath(v.data()))
}

// prepareHostDirectory runs only before a volume's first use. A node without the directory therefore never reports a
// copy, and a directory that disappears later is not replaced by an empty one.
func prepareHostDirectory(path string, create bool) error {
	_, err := os.Stat(path + "/") // the slash rejects a file
	if !create || !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if err := prepareHostDirectory(filepath.Dir(path), true); err != nil {
		return err
	}
	return cmp.Or(os.MkdirAll(path, 0o755), syncPath(filepath.Dir(path)))
}
