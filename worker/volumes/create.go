package volumes

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/volume"
)

// draftDir begins the names of directories with a volume that is being made.
const draftDir = ".new-"

// ensure makes a volume unless it is there, and returns how it was made: as the service
// says, or else as users did. One that is there and is to be made of something else is
// refused: nobody would know which of the two has the data.
func (s *Store) ensure(v directory, want *clusterpb.VolumeSpec) (*clusterpb.VolumeSpec, error) {
	order := s.ordered(want.GetName())
	if order != nil && !order.GetRemoved() && len(want.GetOptions()) == 0 {
		want = order.GetSpec()
	}
	if !exists(v.notes()) {
		next, err := s.draft(want, order.GetPolicy())
		if err != nil {
			return nil, err
		}
		defer os.RemoveAll(string(next))
		if err := os.Chtimes(string(next), time.Time{}, volume.NeverWritten()); err != nil {
			return nil, err
		}
		if err := next.rename(v, 0); err != nil && !errors.Is(err, fs.ErrExist) { // another task was faster
			return nil, err
		}
	}
	made, err := v.spec()
	if err == nil && len(want.GetOptions()) > 0 && !maps.Equal(want.GetOptions(), made.GetOptions()) {
		return nil, errors.New("it is there on this node with other options than the service asks for: give it another name")
	}
	return made, err
}

// draft makes an empty volume under a name that nobody looks at, and has it on disk.
// The caller renames or removes it.
func (s *Store) draft(want *clusterpb.VolumeSpec, policy *clusterpb.VolumePolicy) (_ directory, err error) {
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return "", err
	}
	if err := checkFree(s.dir, policy.GetRequiredBytes()); err != nil {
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

// install gives a complete volume its name. how are the flags of renameat2(2).
func (s *Store) install(next directory, name string, how uint) error {
	defer signal(s.changed)
	next.touch()
	return next.rename(s.named(name), how)
}

// checkPresent fails if a volume with data has disappeared from the disk, so that it is not
// silently created again, empty. It fails once for a loss that managers have not recorded, which
// makes the node report it, and for writers as long as the record stands. The store is locked.
func checkPresent(s *Store, name string, writable bool) error {
	if exists(s.named(name).notes()) {
		return nil
	}
	_, unreported := s.listed[name]
	if !unreported && (!writable || len(volume.Missing(s.orders[name])) == 0) {
		return nil
	}
	delete(s.listed, name)
	signal(s.changed)
	return fmt.Errorf(`volume %s has disappeared from %s: put it back, or give up its data with "muster volume choose"`, name, s.dir)
}
