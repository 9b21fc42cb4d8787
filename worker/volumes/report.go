package volumes

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/volume"
)

// Held returns the node's named volumes, sorted by name.
func (s *Store) Held() (list []*clusterpb.NodeVolume, err error) {
	dirs, err := readDir(s.dir)
	if err != nil {
		return nil, err
	}
	for _, d := range dirs {
		if strings.HasPrefix(d.Name(), ".") {
			continue
		}
		if v := s.named(d.Name()).report(); v != nil {
			list = append(list, v)
		}
	}
	s.recordListed(list)
	return list, nil
}

// report returns the volume as the managers receive it, or nil if the directory is not a volume.
func (v directory) report() *clusterpb.NodeVolume {
	stored, err := v.spec()
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) {
		return nil // being removed, or not a volume
	}
	if err != nil {
		// Report the damaged volume anyway, so that its tasks fail here instead of starting without
		// data on another node.
		stored = new(clusterpb.VolumeSpec)
	}
	used, errUsed := os.Stat(string(v))
	created, errCreated := os.Stat(v.specFile())
	if errUsed != nil || errCreated != nil {
		return nil
	}
	stored.Name = filepath.Base(string(v))
	return &clusterpb.NodeVolume{
		Spec: stored, CreatedAt: timestamppb.New(created.ModTime()), UsedAt: timestamppb.New(used.ModTime()), Standalone: v.isStandalone(),
		Anonymous: v.origin().report(),
	}
}

// recordListed records the cluster's volumes with data, for checkPresent. It also adds the stored choices.
func (s *Store) recordListed(list []*clusterpb.NodeVolume) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range list {
		v.Choice = s.choices[v.GetSpec().GetName()]
		if name := v.GetSpec().GetName(); volume.HasData(v) && !v.GetStandalone() && exists(s.named(name).specFile()) { // it may have been removed meanwhile
			s.listed[name] = v
		}
	}
}

// Changed returns a channel that signals that the result of Held may have changed. It supports a
// single reader.
func (s *Store) Changed() <-chan struct{} { return s.changed }

// Order sets the specs for volumes that services reference only by name, and deletes the volumes marked as removed. A
// volume in use is kept until all tasks have released it and no standalone container references it. A standalone volume
// is always kept.
func (s *Store) Order(list []*clusterpb.Volume) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.orders == nil { // the first order of this run
		go s.sweep()
	}
	for _, v := range slices.AppendSeq(slices.Clone(list), maps.Values(s.orders)) {
		if v.GetRemoved() && s.named(v.GetSpec().GetName()).isStandalone() { // see Agent.isPrivate
			s.changed.Notify()
		}
	}
	previous := s.orders
	s.orders = make(map[string]*clusterpb.Volume, len(list))
	for _, v := range list {
		name := v.GetSpec().GetName()
		s.orders[name] = v
		err = errors.Join(err, s.saveChoice(v))
		if volume.Availability(v) == volume.Drain && volume.Availability(previous[name]) != volume.Drain {
			s.Users.evict(name)
		}
		recorded := func(c *clusterpb.VolumeCopy) bool { return c.GetMissing() && volume.IsCopy(s.listed[name], c) }
		if v.GetRemoved() || slices.ContainsFunc(v.GetCopies(), recorded) && !exists(s.named(name).specFile()) {
			delete(s.listed, name)
		}
		if s.isDueForRemoval(name) && !s.isClaimed(name) {
			err = errors.Join(err, s.discard(s.named(name)))
		}
	}
	if len(list) > 0 || s.Users.resumed { // a worker that has lost its saved state starts with an empty list
		err = errors.Join(err, s.Users.updateCopies())
	}
	s.Users.evictFenced()
	return errors.Join(err, s.dropDownloads())
}

// isDueForRemoval reports whether the managers have removed this copy, or else the volume unless the copy is standalone.
// It is false while a standalone container references the volume. The store must be locked.
func (s *Store) isDueForRemoval(name string) bool {
	removed := s.orders[name].GetRemoved() && !s.named(name).isStandalone() || s.recordedCopy(s.orders[name]).GetRemoved()
	return removed && len(s.Containers(name)) == 0
}

// discard hides a volume by renaming it, and deletes it in the background. Its name may be reused
// before the deletion finishes.
func (s *Store) discard(v directory) error {
	s.cancelReaders(filepath.Base(string(v)))
	delete(s.unstaged, filepath.Base(string(v)))
	// Drop the snapshots first, so that a later volume with this name cannot inherit them.
	if err := s.dropCaptures(filepath.Base(string(v)), forSnapshot, forBackup, forStandby); err != nil {
		return err
	}
	stored, err := v.spec()
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	defer s.changed.Notify()
	delete(s.listed, filepath.Base(string(v)))
	if err != nil || volume.IsExternal(stored) {
		if err := unmount(v.data()); err != nil {
			return err
		}
	}
	return s.trash(string(v))
}

// goneDir is the name prefix of discarded volumes. Earlier releases moved the volume to ownDir in such a directory.
const goneDir = ".gone-"

// sweep deletes discarded volumes, including those that an earlier daemon discarded. It also deletes the partly created
// volumes that an earlier daemon left behind.
func (s *Store) sweep() {
	dirs, _ := readDir(s.dir) // retried when the next volume is discarded
	for _, d := range dirs {
		gone := filepath.Join(s.dir, d.Name())
		if s.swap.IsLeftover(d.Name()) || strings.HasPrefix(d.Name(), goneDir) && directory(filepath.Join(gone, ownDir)).remove() == nil && directory(gone).remove() == nil {
			_ = os.RemoveAll(gone)
		}
	}
}

// ordered returns the managers' latest order for a volume, or nil.
func (s *Store) ordered(name string) *clusterpb.Volume {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.orders[name]
}
