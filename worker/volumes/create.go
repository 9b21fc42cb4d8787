package volumes

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"time"

	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/volume/policy"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/volume"
)

// draftDir is the name prefix of directories that contain a volume being created.
const draftDir = ".new-"

// ensure creates a volume unless it exists, and returns the spec it was created with. It uses the service's options if
// there are any, and otherwise the spec that a user has defined for the volume. An existing volume with different
// options is rejected, because it would be unclear whether the old or the new options point to the intended data.
func (s *Store) ensure(v directory, want *clusterpb.VolumeSpec) (*clusterpb.VolumeSpec, error) {
	order := s.ordered(want.GetName())
	finish := func(directory) error { return nil }
	if kubename.Claim(want.GetLabels()) != "" { // the claim may use a volume that a user has defined
		finish = directory.openToAllUsers
	}
	want = creationSpec(want, order)
	if !exists(v.specFile()) {
		if _, err := createVolume(s, v, want, order.GetPolicy(), finish); err != nil {
			return nil, err
		}
	}
	stored, err := v.spec()
	if err == nil && len(want.GetOptions()) > 0 && !maps.Equal(want.GetOptions(), stored.GetOptions()) {
		return nil, errors.New("it already exists on this node with different options than the container specifies: use another name")
	}
	return stored, err
}

// creationSpec returns the spec that a mount creates its volume with. order is nil if the managers have no record.
func creationSpec(want *clusterpb.VolumeSpec, order *clusterpb.Volume) *clusterpb.VolumeSpec {
	if order != nil && !order.GetRemoved() && len(want.GetOptions()) == 0 {
		return order.GetSpec()
	}
	// The managers read a mount's backup and standby settings from the service. Stored here, they would override its updates.
	return &clusterpb.VolumeSpec{Name: want.GetName(), Labels: policy.Replace(want.GetLabels(), nil), Options: want.GetOptions()}
}

// createVolume creates an empty volume, and calls finish before the volume becomes visible. It returns false and no
// error if a concurrent call created the volume first.
func createVolume(s *Store, v directory, want *clusterpb.VolumeSpec, usage *clusterpb.VolumePolicy, finish func(directory) error) (bool, error) {
	next, err := s.draft(want, usage)
	if err != nil {
		return false, err
	}
	defer os.RemoveAll(string(next))
	if err := prepareClaim(next, want); err != nil {
		return false, err
	}
	if err := finish(next); err != nil {
		return false, err
	}
	if err := os.Chtimes(string(next), time.Time{}, volume.NeverWritten()); err != nil {
		return false, err
	}
	if err = next.rename(v, 0); errors.Is(err, fs.ErrExist) {
		return false, nil
	}
	return err == nil, err
}

// draft creates an empty volume under a hidden name and syncs it to disk. The caller renames or
// removes it.
func (s *Store) draft(want *clusterpb.VolumeSpec, usage *clusterpb.VolumePolicy) (_ directory, err error) {
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return "", err
	}
	if err := checkFree(s.dir, usage.GetRequiredBytes()); err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp(s.dir, s.drafts)
	if err != nil {
		return "", err
	}
	defer func() {
		if err != nil {
			_ = os.RemoveAll(dir)
		}
	}()
	if size := volume.Limit(want); size > 0 {
		if err := s.Kernel.Limit(dir, size); err != nil {
			return "", err
		}
	}
	return directory(dir), directory(dir).init(want)
}

// install renames a complete volume into place. The flags are those of renameat2(2).
func (s *Store) install(next directory, name string, flags uint) error {
	defer s.changed.Notify()
	next.markInstalled()
	return next.rename(s.named(name), flags)
}

// checkPresent returns an error if a volume with data has disappeared from the disk, so that the volume is
// not silently recreated empty. The first call after the loss fails and triggers a report to the managers.
// Later calls fail only for writable mounts, and only while the managers list the copy as missing. The store
// must be locked.
func checkPresent(s *Store, name string, writable bool) error {
	if exists(s.named(name).specFile()) {
		return nil
	}
	_, unreported := s.listed[name]
	if !unreported && (!writable || len(volume.Missing(s.orders[name])) == 0) {
		return nil
	}
	delete(s.listed, name)
	s.changed.Notify()
	return fmt.Errorf(`volume %s has disappeared from %s: restore it, or discard its data with "muster volume choose"`, name, s.dir)
}
