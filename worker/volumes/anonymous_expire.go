package volumes

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/internal/volume/anonymous"
)

const (
	// maxKept limits the anonymous volumes that outlast their tasks on one node, because each is in the node's report.
	maxKept = 200
	// maxSeries limits those of one series. A day of reboots and moves stays below it.
	maxSeries = 20
)

// RunAnonymous detects writes to the anonymous volumes of tasks, and deletes those that are due, until ctx is done. It
// also expires the data that restores have replaced.
func (l Local) RunAnonymous(ctx context.Context, log *slog.Logger) error {
	a := l.Store.anonymous
	l.Store.mu.Lock()
	a.log = log
	l.Store.mu.Unlock()
	a.releaseAbandoned()
	var watcher sync.WaitGroup
	defer watcher.Wait()
	watcher.Go(func() { a.watch(ctx) })
	watcher.Go(func() { l.Store.runExpiry(ctx, log) })
	for {
		if remaining := a.expire(); !await(ctx, a.released, remaining > 0) {
			return nil
		}
	}
}

// releaseAbandoned starts the retention of the volumes whose tasks an earlier release has removed, during a downgrade.
func (a *anonymousVolumes) releaseAbandoned() {
	for _, o := range a.origins() {
		if !o.isReleased() && !exists(a.store.task(o.ContainerID)) {
			o.ReleasedAt = time.Now()
			_ = a.store.named(o.Name).setOrigin(o) // on failure, the next daemon tries again
		}
	}
}

// origins lists the anonymous volumes that have a name.
func (a *anonymousVolumes) origins() (list []*origin) {
	dirs, _ := readDir(a.store.dir) // retried after the next release
	for _, d := range dirs {
		if o := a.store.named(d.Name()).origin(); o != nil && o.Name == d.Name() {
			list = append(list, o)
		}
	}
	return list
}

// expire deletes the released volumes that are due, or whose space is needed. It returns the number of those that remain.
func (a *anonymousVolumes) expire() (remaining int) {
	kept := slices.DeleteFunc(a.origins(), func(o *origin) bool { return !o.isReleased() })
	superseded := supersededIn(kept)
	slices.SortStableFunc(kept, compareUptime)
	remaining = len(kept)
	for _, o := range kept {
		reason := ""
		switch {
		case time.Since(o.ReleasedAt) >= anonymous.Retention:
			reason = "it has expired"
		case slices.Contains(superseded, o), remaining-len(superseded) > maxKept:
			reason = "there are too many"
		case a.lacksSpace():
			reason = "the disk is nearly full"
		}
		if a.settle(o.Name, reason) {
			remaining--
			superseded = slices.DeleteFunc(superseded, func(other *origin) bool { return other == o })
			a.store.sweep() // the next measurement must include the freed space
		}
	}
	return remaining
}

// settle adopts a volume that a user has configured, captured or mounted, and else deletes it if there is a reason. It
// reports whether the volume is no longer kept.
func (a *anonymousVolumes) settle(name, reason string) bool {
	s := a.store
	s.mu.Lock()
	defer s.mu.Unlock()
	configured := s.orders[name] != nil && !s.orders[name].GetRemoved()
	switch {
	case configured, exists(s.captureDir(name, forSnapshot)):
		return a.adopt(name) == nil
	case reason == "", !s.named(name).origin().isReleased(), s.isClaimed(name):
		return false
	}
	err := s.discard(s.named(name))
	a.log.Info("deleting the anonymous volume of an earlier task", "volume", name, "reason", reason, "err", err)
	return err == nil
}

// lacksSpace reports whether the disk is within a quarter of its reserve from being nearly full.
func (a *anonymousVolumes) lacksSpace() bool {
	disk, err := a.measure(a.store.dir)
	reserve, inodes := disk.Reserve(a.store.DiskReserve), disk.InodeReserve()
	return err == nil && (disk.Size > 0 && disk.Available-reserve < reserve/4 || disk.FreeInodes-inodes < inodes/4)
}

// supersededIn returns the volumes that a crash loop or a job has piled up. Each series keeps its first volume, its last
// one, and of the others those whose tasks ran longest.
func supersededIn(kept []*origin) (superseded []*origin) {
	series := make(map[string][]*origin)
	for _, o := range kept {
		series[o.Series] = append(series[o.Series], o)
	}
	for _, list := range series {
		if len(list) > maxSeries {
			slices.SortFunc(list, func(a, b *origin) int { return a.CreatedAt.Compare(b.CreatedAt) })
			others := list[1 : len(list)-1]
			slices.SortStableFunc(others, compareUptime)
			superseded = append(superseded, others[:len(list)-maxSeries]...)
		}
	}
	return superseded
}

func compareUptime(a, b *origin) int {
	return cmp.Compare(a.ReleasedAt.Sub(a.CreatedAt), b.ReleasedAt.Sub(b.CreatedAt))
}
