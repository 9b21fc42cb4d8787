package ingress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/internal/tasknet"
	"github.com/muster/muster/ingress/namespace"
)

// overlayTimeout limits how long an attach waits for the overlay to exist.
const overlayTimeout = 10 * time.Second

// CreateNetns creates a task's network namespace and returns its path. It is idempotent.
func (p *Plane) CreateNetns(taskID string) (path string, err error) {
	path = p.cfg.netns(taskID)
	return path, namespace.Create(path)
}

// AdoptNetns assigns the network namespace at path to a task that is not attached yet.
func AdoptNetns(p *Plane, taskID, path string) error {
	return namespace.Adopt(p.cfg.netns(taskID), path)
}

// TaskMAC returns the MAC address of the device whose first address is a.
func TaskMAC(a netip.Addr) net.HardwareAddr { return reserved.TaskMAC(a).HardwareAddr() }

// IsTaskLink reports whether a device is the host's end of a task's veth. Such a device has only link-local addresses.
func IsTaskLink(dev net.Interface) bool {
	return reserved.IsDevice(dev.Name) && slices.Equal(dev.HardwareAddr, reserved.HostMAC().HardwareAddr())
}

// DeleteNetns releases a task's network namespace, which is destroyed when its last process exits.
// It does nothing if there is none.
func (p *Plane) DeleteNetns(taskID string) error { return namespace.Delete(p.cfg.netns(taskID)) }

// Netns lists the tasks that have a network namespace, sorted by ID.
func (p *Plane) Netns() (taskIDs []string, err error) {
	entries, err := os.ReadDir(p.cfg.TaskDir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("list network namespaces: %w", err)
	}
	for _, e := range entries {
		taskIDs = append(taskIDs, e.Name())
	}
	return taskIDs, nil
}

// netns is the path of a task's network namespace.
func (c Config) netns(taskID string) string { return filepath.Join(c.TaskDir, taskID) }

// Attach connects a task to the overlay. It creates a veth whose peer is eth0 in the task's network namespace, and adds
// the task's addresses, the task's routes and the node's routes to the task. The executor calls it before the task's
// process starts. It is idempotent and safe to call concurrently for many tasks.
//
// Attach waits until the first Want (desired state) is applied, which creates the overlay, and until a Want has all of
// the task's networks. It returns ErrUnavailable if that takes longer than 10 s. If one of those networks is encrypted,
// Attach then waits up to another 10 s until the node can encrypt.
func (p *Plane) Attach(ctx context.Context, t Task) error {
	routes, err := p.waitForNetworks(ctx, t)
	if err != nil {
		return fmt.Errorf("attach task %s: %w", t.ID, err)
	}
	return p.attach(ctx, t, routes)
}

// attach implements Attach once the overlay exists.
func (p *Plane) attach(ctx context.Context, t Task, routes []tasknet.Route) error {
	unlock, err := p.tasks.Lock(ctx, t.ID)
	if err != nil {
		return err
	}
	defer unlock()
	mtu := int(p.mtu.Load())
	before, err := p.tasks.Add(t)
	if err != nil {
		return err
	}
	err = p.in(func(k *kernel.Handle) error {
		networks := p.want.Load().Networks
		if err := tasknet.Confine(k, t, networks); err != nil {
			return err
		}
		return errors.Join(
			tasknet.Attach(ctx, k, t, routes, cmp.Or(t.Netns, p.cfg.netns(t.ID)), mtu, tasknet.DeviceGroup(t, networks)),
			tasknet.RemoveOldAddrs(k, before, t, p.cfg.netns(t.ID)),
		)
	})
	if err != nil {
		return fmt.Errorf("attach task %s: %w", t.ID, err)
	}
	return nil
}

// Detach disconnects a task from the overlay. It does nothing if the task is not attached.
func (p *Plane) Detach(ctx context.Context, taskID string) error {
	unlock, err := p.tasks.Lock(ctx, taskID)
	if err != nil {
		return err
	}
	defer unlock()
	p.tasks.Remove(taskID)
	err = p.in(func(k *kernel.Handle) error { return k.DeleteLink(reserved.TaskLink(taskID)) })
	if err != nil {
		return fmt.Errorf("detach task %s: %w", taskID, err)
	}
	return nil
}

// waitForNetworks waits until the overlay exists and the node has received the task's networks. The managers send those
// networks together with the task. waitForNetworks returns the task's routes.
func (p *Plane) waitForNetworks(ctx context.Context, t Task) ([]tasknet.Route, error) {
	late := time.After(overlayTimeout)
	select {
	case <-p.ready:
	case <-ctx.Done():
		return nil, fmt.Errorf("wait for the overlay: %w", ctx.Err())
	case <-late:
		return nil, fmt.Errorf("there is no overlay on this node after %s: %w", overlayTimeout, errdefs.ErrUnavailable)
	}
	for {
		p.mu.Lock()
		nextSet := p.nextSet
		p.mu.Unlock()
		networks := p.want.Load().Networks
		routes, err := tasknet.Routes(t, networks)
		if err == nil {
			return routes, p.waitForEncryption(ctx, t, networks)
		}
		select {
		case <-nextSet:
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: %w", err, ctx.Err())
		case <-late:
			return nil, err
		}
	}
}

// waitForEncryption waits until the node can encrypt, if one of the task's networks is encrypted. Until then, other
// nodes could not reach the task.
func (p *Plane) waitForEncryption(ctx context.Context, t Task, networks []Network) error {
	known := desired.NetworksByID(networks)
	i := slices.IndexFunc(t.Attachments, func(a Attachment) bool { return known[a.Network].Encrypted })
	if i < 0 {
		return nil
	}
	waiting, cancel := context.WithTimeout(ctx, overlayTimeout)
	defer cancel()
	err := p.encryption.Ready(waiting)
	if err == nil || ctx.Err() != nil {
		return err
	}
	n := known[t.Attachments[i].Network]
	return fmt.Errorf("network %s is encrypted, and this node cannot encrypt: %w", cmp.Or(n.Name, n.ID), err)
}

// attachMissing attaches the tasks that should be attached but are not. Tasks stay attached when this process restarts,
// so an attachment is missing only if the task's veth was deleted. attachMissing also updates running tasks that joined
// or left a network.
func (p *Plane) attachMissing(ctx context.Context, k *kernel.Handle, w *Want, inspect bool) error {
	p.tasks.PruneDetached(w)
	var attached map[string]bool
	var extra map[string][]netip.Addr
	var err error
	if inspect {
		if attached, extra, err = tasknet.Inspect(k, w.Tasks); err != nil {
			return err
		}
	}
	var errs []error
	for _, t := range w.Tasks {
		before, recorded := p.tasks.Observe(t, attached[t.ID], extra[t.ID])
		moved := recorded && !slices.Equal(desired.TaskAddrs(before), desired.TaskAddrs(t))
		drift := taskDrift(k, t.ID, attached[t.ID])
		if !moved && (len(drift) == 0 || !inspect && recorded) || p.isTerminating(t.ID) {
			continue
		}
		routes, err := tasknet.Routes(t, w.Networks)
		if err == nil {
			err = p.attach(ctx, t, routes)
		}
		if err != nil {
			errs = append(errs, err)
		} else if recorded && !moved {
			p.countRepairs(ctx, drift)
		}
	}
	return errors.Join(errs...)
}

// isTerminating reports whether a task is being removed, although the Want still lists it. Such a task has been
// detached or has no network namespace.
func (p *Plane) isTerminating(id string) bool {
	return p.tasks.IsDetached(id) || !namespace.Is(p.cfg.netns(id))
}
