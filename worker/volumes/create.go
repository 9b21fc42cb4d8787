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
	"github.com/muster/muster/worker/volumes/internal/swap"
)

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
		if _, err := s.createVolume(v, want, order.GetPolicy(), finish); err != nil {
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
func (s *Store) createVolume(v directory, want *clusterpb.VolumeSpec, usage *clusterpb.VolumePolicy, finish func(directory) error) (bool, error) {
	next, err := s.draft(want, usage, func(next directory) error { return prepareClaim(next, want) }, finish)
	if err != nil {
		return false, err
	}
	defer os.RemoveAll(string(next))
	if err := os.Chtimes(string(next), time.Time{}, volume.NeverWritten()); err != nil {
		return false, err
	}
	if err = swap.Move(string(next), string(v), 0); errors.Is(err, fs.ErrExist) {
		return false, nil
	}
	return err == nil, err
}

// draft durably creates an empty volume under a hidden name, and then applies the steps. After a success, the caller
// renames or removes it.
func (s *Store) draft(want *clusterpb.VolumeSpec, usage *clusterpb.VolumePolicy, steps ...func(directory) error) (directory, error) {
	next := directory(s.swap.DraftPath())
	if err := os.MkdirAll(string(next), 0o700); err != nil {
		return "", err
	}
	err := checkFree(s.dir, usage.GetRequiredBytes())
	if size := volume.Limit(want); err == nil && size > 0 {
		err = s.Kernel.Limit(string(next), size)
	}
	if err == nil {
		err = next.init(want)
	}
	for i := 0; err == nil && i < len(steps); i++ {
		err = steps[i](next)
	}
	if err != nil {
		_ = os.RemoveAll(string(next)) // otherwise the next daemon removes it
		return "", err
	}
	return next, nil
}

// checkPresent returns an error if a volume with data has disappeared from the disk, so that the volume is
// not silently recreated empty. The first call after the loss fails and triggers a report to the managers.
// Later calls fail only for writable mounts, and only while the managers list the copy as missing. The store
// must be locked.
func (s *Store) checkPresent(name string, writable bool) error {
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
