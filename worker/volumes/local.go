package volumes

import (
	"context"
	"fmt"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/spec"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/worker/volumes/internal/swap"
)

// AnonymousLabel marks a volume whose name was generated, as in Docker.
const AnonymousLabel = "com.docker.volume.anonymous"

// removalTimeout applies when the managers have removed an earlier volume with the same name, or are moving such a
// volume. It limits how long Ensure waits for that removal or move to finish.
const removalTimeout = 5 * time.Second

// Local manages the named volumes of a store on behalf of the node's own users and standalone containers. See
// manager/volumes/DESIGN.md.
type Local struct{ Store *Store }

// Ensure creates a standalone volume unless a volume with that name exists, and reports whether it created the volume.
// The managers' definition of the volume applies if the given spec has no options. As in Docker, an existing volume
// keeps its labels and options.
func (l Local) Ensure(ctx context.Context, want *clusterpb.VolumeSpec) (created bool, err error) {
	if err := spec.ValidateVolume(want); err != nil {
		return false, err
	}
	s, name := l.Store, want.GetName()
	order, err := wait.Retry(ctx, wait.Exact(10*time.Millisecond, time.Second), removalTimeout, func() (*clusterpb.Volume, error) {
		order := s.ordered(name)
		if order.GetRemoved() || volume.Transferring(order.GetMove()) {
			return nil, fmt.Errorf("volume %s is being moved or removed: %w", name, errdefs.ErrFailedPrecondition)
		}
		return order, nil
	})
	if err != nil || exists(s.named(name).specFile()) {
		return false, err
	}
	if err := l.checkProtection(want); err != nil {
		return false, fmt.Errorf("volume %s: %w", name, err)
	}
	if order != nil && len(want.GetOptions()) == 0 {
		want = order.GetSpec()
	}
	if created, err = s.createVolume(s.named(name), want, order.GetPolicy(), directory.markStandalone); !created {
		return false, err
	}
	s.changed.Notify()
	// Skip the event if the managers defined the volume, because the cluster has already recorded a create event.
	if order == nil {
		l.publish(event.Create, want)
	}
	return true, nil
}

// checkProtection rejects invalid backup and standby settings, and those that no manager would receive.
func (l Local) checkProtection(want *clusterpb.VolumeSpec) error {
	if err := policy.Validate(want, want.GetLabels()); err != nil {
		return err
	}
	l.Store.mu.Lock()
	defer l.Store.mu.Unlock()
	if l.Store.orders == nil && policy.NeedsCluster(want.GetLabels()) {
		return fmt.Errorf(`scheduled backups and standbys need a cluster: run "muster swarm init", or set them to off: %w`, errdefs.ErrFailedPrecondition)
	}
	return nil
}

// Remove deletes a volume and its data, unless the volume is in use or the managers are responsible for it.
func (l Local) Remove(name string) error {
	s := l.Store
	s.mu.Lock()
	defer s.mu.Unlock()
	v, err := l.describe(name)
	switch {
	case err != nil:
		return err
	case len(v.GetContainers()) > 0:
		return swap.InUse(name, v.GetContainers(), true)
	case v.GetMounted():
		return fmt.Errorf("volume %s is in use by a task: %w", name, errdefs.ErrFailedPrecondition)
	case s.orders != nil && !v.GetStandalone(), volume.Transferring(s.orders[name].GetMove()):
		return fmt.Errorf("volume %s belongs to the cluster: remove it on a manager: %w", name, errdefs.ErrFailedPrecondition)
	}
	if err := s.discard(s.named(name)); err != nil {
		return fmt.Errorf("remove volume %s: %w", name, err)
	}
	l.publish(event.Destroy, v.GetSpec())
	return nil
}

// Get describes a volume that is on the disk or that the managers have defined.
func (l Local) Get(name string) (*standalonepb.LocalVolume, error) {
	group := l.Store.group(name)
	l.Store.mu.Lock()
	defer l.Store.mu.Unlock()
	v, err := l.describe(name)
	if err == nil {
		v.Group = group
	}
	return v, err
}

// List describes the volumes on the disk, ordered by name.
func (l Local) List() (list []*standalonepb.LocalVolume, err error) {
	stored, err := l.Store.Held()
	claims := l.Store.claimed()
	l.Store.mu.Lock()
	defer l.Store.mu.Unlock()
	for _, v := range stored {
		list = append(list, l.view(v, claims))
	}
	return list, err
}

// Resume prepares the store of a daemon that is starting, and deletes the leftovers of a crash in the background. If
// the node is a cluster member, its volumes belong to the cluster even while the managers' orders cannot reach the
// node, for example because the node is locked.
func (l Local) Resume(member bool) {
	l.Store.mu.Lock()
	defer l.Store.mu.Unlock()
	l.Store.Users.loadCopies()
	if member {
		l.Store.orders = make(map[string]*clusterpb.Volume)
	} else {
		_ = l.Store.Users.updateCopies() // on failure, only the file is outdated
	}
	_ = l.Store.swap.Recover() // see Damage
	go l.Store.sweep()
}

// Damage returns the error that keeps all volumes from being used, if the recovery from a crash has failed.
func (l Local) Damage(context.Context) error { return l.Store.swap.Recover() }

// Leave drops the orders of a cluster that the node has left. All volumes then belong to the node.
func (l Local) Leave() {
	l.Store.mu.Lock()
	defer l.Store.mu.Unlock()
	l.Store.orders, l.Store.spaceWarning = nil, nil
	l.Store.keeper.Store(nil)
	clear(l.Store.listed)
	clear(l.Store.unstaged)
	_ = l.Store.Users.updateCopies() // on failure, the next daemon clears the file
}

// describe implements Get. The store must be locked.
func (l Local) describe(name string) (*standalonepb.LocalVolume, error) {
	if spec.ValidateVolume(&clusterpb.VolumeSpec{Name: name}) == nil { // the name becomes part of a path
		if nodeVolume := l.Store.named(name).report(); nodeVolume != nil {
			return l.view(nodeVolume, l.Store.claimed()), nil
		}
		if order := l.Store.orders[name]; order != nil && !order.GetRemoved() {
			return &standalonepb.LocalVolume{Spec: order.GetSpec(), CreatedAt: order.GetCreatedAt()}, nil
		}
	}
	return nil, fmt.Errorf("no volume %s: %w", text.Quote(name), errdefs.ErrNotFound)
}

func (l Local) view(nodeVolume *clusterpb.NodeVolume, claims map[string]bool) *standalonepb.LocalVolume {
	name := nodeVolume.GetSpec().GetName()
	v := l.Store.named(name)
	return &standalonepb.LocalVolume{
		Spec: nodeVolume.GetSpec(), CreatedAt: nodeVolume.GetCreatedAt(), Mountpoint: v.data(), Standalone: v.isStandalone(),
		Containers: l.Store.Containers(name), Mounted: claims[name], Writers: l.Store.Users.writers(name),
	}
}

func (l Local) publish(action string, v *clusterpb.VolumeSpec) {
	l.Store.Publish(&eventspb.Event{Type: event.Volume, Action: action, Id: v.GetName(), Name: v.GetName(), Attributes: map[string]string{"driver": "local"}})
}
