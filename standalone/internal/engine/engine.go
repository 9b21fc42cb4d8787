package engine

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/pod"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// Engine keeps a node's standalone containers. It is safe for concurrent use. The containers that it returns are
// immutable snapshots.
type Engine struct {
	cfg     Config
	records records
	// restored is closed once the records match the processes. Operations that change a container wait for this
	// channel. Reads do not wait.
	restored chan struct{}
	workers  workers

	mu         sync.Mutex
	containers map[string]*container // by ID
	names      map[string]string     // ID by name, including the containers that are being created
	hostDown   bool                  // the host is shutting down, so nothing may start
}

// New loads the records of the containers. Nothing runs until Run is called.
func New(cfg Config) (*Engine, error) {
	e := &Engine{
		cfg: cfg, records: records{cfg.Dir}, restored: make(chan struct{}),
		containers: make(map[string]*container), names: make(map[string]string),
	}
	list, err := e.records.load()
	for _, r := range list {
		if r.damage != nil {
			cfg.Log.Error("cannot read the record of a container: its data is kept until it is removed", "container", r.state.GetId(), "err", r.damage)
		}
		e.add(r)
		if hasProcess(r.state) {
			cfg.Users.ResumeContainer(Task(r.state))
		}
	}
	return e, err
}

func (e *Engine) add(r record) *container {
	c := newContainer(e, r)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.containers[c.id], e.names[r.state.GetName()] = c, c.id
	return c
}

func (e *Engine) all() []*container {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Collect(maps.Values(e.containers))
}

func errNoSuchContainer(ref string) error {
	return fmt.Errorf("No such container: %s: %w", ref, errdefs.ErrNotFound) //nolint:staticcheck // clients match Docker's message
}

func (e *Engine) byID(id string) (*container, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if c := e.containers[id]; c != nil {
		return c, nil
	}
	return nil, errNoSuchContainer(id)
}

// restoredByID is like byID, but first waits until the containers are restored. Use it before changing a container.
func (e *Engine) restoredByID(ctx context.Context, id string) (*container, error) {
	if err := await(ctx, e.restored); err != nil {
		return nil, err
	}
	return e.byID(id)
}

// byRef resolves a full ID, a name or an ID prefix, in this order.
func (e *Engine) byRef(ref string) (found *container, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if c := cmp.Or(e.containers[ref], e.containers[e.names[strings.TrimPrefix(ref, "/")]]); c != nil {
		return c, nil
	}
	for id, c := range e.containers {
		if ref == "" || !strings.HasPrefix(id, ref) {
			continue
		}
		if found != nil {
			return nil, fmt.Errorf("multiple IDs found with provided prefix: %s: %w", ref, errdefs.ErrInvalidArgument)
		}
		found = c
	}
	if found == nil {
		return nil, errNoSuchContainer(ref)
	}
	return found, nil
}

// List returns all containers, newest first.
func (e *Engine) List() (list []*standalonepb.Container) {
	for _, c := range e.all() {
		list = append(list, c.get())
	}
	slices.SortFunc(list, func(a, b *standalonepb.Container) int {
		return cmp.Or(b.GetCreatedAt().AsTime().Compare(a.GetCreatedAt().AsTime()), cmp.Compare(a.GetId(), b.GetId()))
	})
	return list
}

// Get returns the container with a full ID, or NotFound.
func (e *Engine) Get(id string) (*standalonepb.Container, error) {
	c, _, err := e.Watch(id)
	return c, err
}

// Find is like Get, but also accepts a name or an ID prefix.
func (e *Engine) Find(ref string) (*standalonepb.Container, error) {
	c, err := e.byRef(ref)
	if err != nil {
		return nil, err
	}
	return c.get(), nil
}

// Watch is like Get, and also returns a channel that is closed when the container changes or is removed.
func (e *Engine) Watch(id string) (_ *standalonepb.Container, changed <-chan struct{}, err error) {
	c, err := e.byID(id)
	if err != nil {
		return nil, nil, err
	}
	v := c.version.Load()
	if v.removed {
		return nil, nil, errNoSuchContainer(id)
	}
	return v.state, v.replaced, nil
}

// NextExit returns a function that waits for the end of a container's current run. If the container is not running, the
// function waits for the end of the next run. A failed start and a removal also end the wait. The function may be
// called once.
func (e *Engine) NextExit(id string) (wait func(context.Context) (code int32, err error), err error) {
	c, err := e.byID(id)
	if err != nil {
		return nil, err
	}
	now := c.version.Load()
	return func(ctx context.Context) (int32, error) {
		from := now
		// Drop the reference. It would keep all later versions in memory, and each health check adds a version.
		now = nil
		end, err := from.await(ctx, func(v *version) bool { return v.exit || v.failed })
		if err != nil {
			return 0, err
		}
		return end.state.GetStatus().GetExitCode(), nil
	}, nil
}

// Hold keeps a container from being started or removed until release is called. Holds are exclusive.
func (e *Engine) Hold(ctx context.Context, id string) (_ *standalonepb.Container, release func(), err error) {
	c, err := e.restoredByID(ctx, id)
	if err != nil {
		return nil, nil, err
	}
	if release, err = c.lock(ctx, c.files); err != nil {
		return nil, nil, err
	}
	return c.get(), release, nil
}

// VolumeUsers returns the containers that mount a volume, running or not.
func (e *Engine) VolumeUsers(name string) []*standalonepb.Container {
	return slices.DeleteFunc(e.List(), func(c *standalonepb.Container) bool {
		return !slices.ContainsFunc(c.GetMounts(), func(m *clusterpb.Mount) bool { return m.GetVolume() != nil && volumeName(m) == name })
	})
}

// Emit publishes a container event. As in Docker, its attributes include the container's labels, name and image.
func (e *Engine) Emit(s *standalonepb.Container, action string, attributes map[string]string) {
	var imageLabels map[string]string
	if c, err := e.byID(s.GetId()); err == nil {
		imageLabels = c.image.Config.Labels
	}
	main := pod.Main(s.GetSpec().GetTask())
	labels := merged(imageLabels, main.GetLabels())
	e.cfg.Events.Publish(&eventspb.Event{
		Type: "container", Action: action, Id: s.GetId(), Name: s.GetName(), Image: main.GetImage(), Labels: labels,
		Attributes: merged(attributes, labels, map[string]string{"name": s.GetName(), "image": main.GetImage()}),
	})
}

// merged returns the union of maps. Later maps win.
func merged(list ...map[string]string) map[string]string {
	all := make(map[string]string)
	for _, m := range list {
		maps.Copy(all, m)
	}
	return all
}

// await waits until a channel is closed.
func await(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
