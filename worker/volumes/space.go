package volumes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/host/diskspace"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/worker/internal/treesize"
)

const (
	// spacePeriod is the interval at which the node reads its free space.
	spacePeriod = 10 * time.Second
	// growthPercent is the growth of the volumes for which their staging copies must have space.
	growthPercent = 20
	// The volumes are measured again when the free space has changed by a remeasureSteps-th of the disk.
	remeasureSteps = 200
)

// StagingSpace returns an error if the staging copies of volumes will soon not fit on the disk. It does no I/O.
func (l Local) StagingSpace(context.Context) error {
	l.Store.mu.Lock()
	defer l.Store.mu.Unlock()
	return l.Store.spaceWarning
}

// watchSpace updates the result of StagingSpace until ctx is done.
func (s *Store) watchSpace(ctx context.Context) {
	var measured []string
	var free int64
	for wait.Sleep(ctx, wait.UntilTick(spacePeriod)) {
		var disk diskspace.Usage
		names := s.needStaging()
		if len(names) > 0 {
			disk, _ = diskspace.Measure(s.dir) // the capture reports an error
		}
		if slices.Equal(names, measured) && max(free-disk.Available, disk.Available-free) <= disk.Size/remeasureSteps {
			continue
		}
		measured, free = names, disk.Available
		warning := s.checkGrowth(ctx, names, disk)
		s.mu.Lock()
		s.spaceWarning = warning
		s.mu.Unlock()
	}
}

// needStaging returns the sorted names of the volumes whose next backup or standby round needs a staging copy.
func (s *Store) needStaging() []string {
	names := s.staged(forBackup)
	s.mu.Lock()
	defer s.mu.Unlock()
	for name := range s.unstaged {
		names = append(names, name)
	}
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(names))), func(name string) bool { return !s.hasWriter(name) })
}

// checkGrowth returns an error unless the disk has space for volumes and their staging copies after they have grown. Its
// text has no sizes, because each change is a raft write.
func (s *Store) checkGrowth(ctx context.Context, names []string, disk diskspace.Usage) error {
	need := func(size, staged int64) int64 { return size - staged + 2*size/100*growthPercent }
	spare := disk.Available - disk.Reserve(s.DiskReserve)
	if disk.Size == 0 || need(disk.Size-disk.Available, 0) <= spare || !lacksReflinks(s.dir) {
		return nil
	}
	measure := func(dir string) int64 {
		size, _ := treesize.Of(ctx, dir) // it fails only if the agent stops
		return size
	}
	var size, staged int64
	for _, name := range names {
		size += measure(s.named(name).data())
		staged += measure(s.captureDir(name, forBackup)) + measure(s.captureDir(name, forStandby))
	}
	for _, v := range s.replacedOf(s.staged(forSnapshot)) {
		spare += v.GetSizeBytes()
	}
	if size == 0 || need(size, staged) <= spare {
		return nil
	}
	outlook, evidence := fmt.Sprintf("which no longer fits if the data grows by %d%%", growthPercent), finding.StillWorks
	if size-staged > max(spare, 0) {
		outlook, evidence = "which does not fit, so the next one will fail", finding.Imminent
	}
	var errs []error
	for _, name := range names {
		errs = append(errs, &finding.Error{
			Key: finding.Victim{Kind: finding.VictimVolume, Name: name}.Key(), Evidence: evidence,
			Text: fmt.Sprintf("backups and standby rounds of volume %s need a full copy on this disk, %s", name, outlook),
		})
	}
	return errors.Join(errs...)
}

// lacksReflinks reports whether the file system of dir is known to reject clones.
func lacksReflinks(dir string) bool {
	var files [2]int
	for i := range files {
		fd, err := unix.Open(dir, unix.O_TMPFILE|unix.O_RDWR|unix.O_CLOEXEC, 0o600)
		if err != nil {
			return false
		}
		defer unix.Close(fd)
		files[i] = fd
	}
	err := unix.IoctlFileClone(files[0], files[1])
	return errors.Is(err, unix.ENOTSUP) || errors.Is(err, unix.ENOTTY) || errors.Is(err, unix.EXDEV)
}
