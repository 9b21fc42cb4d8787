package engine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/proto/event"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// change calls f with a container, while holding the container's busy lock. Canceling ctx does not cancel the context
// that f receives.
func (e *Engine) change(ctx context.Context, id string, f func(context.Context, *container) error) error {
	c, err := e.restoredByID(ctx, id)
	if err != nil {
		return err
	}
	unlock, err := c.lock(ctx, c.busy)
	if err != nil {
		return err
	}
	defer unlock()
	if c.get().GetState() == removing {
		return errtext.Preconditionf("container %s is marked for removal and cannot be changed", id)
	}
	return f(context.WithoutCancel(ctx), c)
}

// commit saves and publishes a new state. If the container has a process, commit first calls apply with the new state.
// If saving then fails, commit calls apply again with the old state.
func (c *container) commit(ctx context.Context, s *standalonepb.Container, apply func(context.Context, *standalonepb.Container) error) error {
	if hasProcess(s) {
		if err := apply(ctx, s); err != nil {
			return err
		}
	}
	if err := c.save(s); err != nil {
		if hasProcess(s) {
			old := c.edit()
			c.warn(ctx, "undo a change", apply(ctx, old))
			c.publish(version{state: old})
		}
		return err
	}
	c.publish(version{state: s})
	return nil
}

func (c *container) rename(ctx context.Context, name string) (err error) {
	s := c.edit()
	old := s.GetName()
	if name, err = cleanName(name); err != nil {
		return err
	}
	if name == old {
		return errtext.Invalidf("Renaming a container with the same name as its current name")
	}
	if s.Name, err = c.e.reserveName(c.id, name); err != nil {
		return err
	}
	if err := c.commit(ctx, s, c.attach); err != nil {
		c.e.releaseName(name)
		return err
	}
	c.e.releaseName(old)
	if hasProcess(s) {
		c.e.cfg.Users.ResumeContainer(Task(s))
	}
	c.emit("rename", map[string]string{"oldName": "/" + old})
	return nil
}

// relink updates the legacy links after a rename. Each link to the container's old name is changed to its new name, and
// keeps its alias. The caller must not hold any container's lock, because two containers may link to each other.
func (e *Engine) relink(ctx context.Context, old, targetID string) {
	isStale := func(link string) bool {
		ref, _, _ := strings.Cut(link, ":")
		return strings.TrimPrefix(ref, "/") == old
	}
	for _, c := range e.all() {
		if !slices.ContainsFunc(legacyLinks(c.get().GetSpec().GetEndpoints()), isStale) {
			continue
		}
		c.warn(ctx, "update its links", e.change(ctx, c.id, func(ctx context.Context, c *container) error {
			target, err := e.Get(targetID)
			if err != nil {
				return err
			}
			s := c.edit()
			links := legacyLinks(s.GetSpec().GetEndpoints())
			for i, link := range links {
				if _, alias, _ := strings.Cut(link, ":"); isStale(link) {
					links[i] = target.GetName() + ":" + cmp.Or(alias, old)
				}
			}
			return c.commit(ctx, s, c.attach)
		}))
	}
}

// update replaces a container's resources and restart policy with the values in the from argument.
func (c *container) update(ctx context.Context, from *standalonepb.Spec) (warnings []string, err error) {
	s, from := c.edit(), proto.CloneOf(from)
	to, cpu := s.GetSpec(), from.GetRuntime()
	to.Task.Limits, to.Task.Reservations = from.GetTask().GetLimits(), from.GetTask().GetReservations()
	to.Restart, to.DockerConfig, to.Runtime = from.GetRestart(), from.GetDockerConfig(), cmp.Or(to.GetRuntime(), &standalonepb.Runtime{})
	to.Runtime.CpuPeriod, to.Runtime.CpuQuota = cpu.GetCpuPeriod(), cpu.GetCpuQuota()
	to.Runtime.CpuRealtimePeriod, to.Runtime.CpuRealtimeRuntime = cpu.GetCpuRealtimePeriod(), cpu.GetCpuRealtimeRuntime()
	if err := validate(to); err != nil {
		return nil, err
	}
	warnings = c.e.cfg.Runtime.CheckLimits(ctx, to)
	err = c.commit(ctx, s, func(ctx context.Context, s *standalonepb.Container) error {
		return c.e.cfg.Runtime.Update(ctx, describe(s, c.image))
	})
	if err != nil {
		return nil, fmt.Errorf("cannot update container %s: %w", c.id, err)
	}
	c.emit(event.Update, nil)
	if s.GetState() == restarting && to.GetRestart().GetCondition() == standalonepb.RestartPolicy_CONDITION_UNSPECIFIED {
		c.cancelRestart(ctx, c.edit())
	}
	return warnings, nil
}

func (c *container) connect(ctx context.Context, endpoint *standalonepb.EndpointSpec, replace bool) error {
	s := c.edit()
	if s.GetSpec().GetNetworkMode() != ownNetwork {
		return errNoEndpoints(s.GetSpec())
	}
	networkID, err := c.e.cfg.Networks.Check(ctx, endpoint)
	if err != nil {
		return err
	}
	endpoint = proto.CloneOf(endpoint)
	c.e.nameDefaultBridge(ctx, endpoint, networkID)
	switch at := c.endpointIndex(ctx, networkID); {
	case at < 0:
		s.Spec.Endpoints = append(s.Spec.Endpoints, endpoint)
	case hasProcess(s) && !replace:
		return fmt.Errorf("endpoint with name %s already exists in network %s: %w", s.GetName(), endpoint.GetNetwork(), errdefs.ErrAlreadyExists)
	default: // as in Docker, a stopped container gets the new settings
		s.Spec.Endpoints[at] = endpoint
	}
	return c.commit(ctx, s, c.reattach)
}

func (c *container) disconnect(ctx context.Context, network string) error {
	s := c.edit()
	// Match the reference literally first, because the network of a stopped container may no longer exist.
	at := slices.IndexFunc(s.GetSpec().GetEndpoints(), func(e *standalonepb.EndpointSpec) bool { return e.GetNetwork() == network })
	if at < 0 {
		networkID, err := c.e.cfg.Networks.Check(ctx, &standalonepb.EndpointSpec{Network: network})
		if err != nil {
			return err
		}
		at = c.endpointIndex(ctx, networkID)
	}
	if at < 0 {
		return errtext.Preconditionf("container %s is not connected to the network %s", c.id, network)
	}
	s.Spec.Endpoints = slices.Delete(s.Spec.Endpoints, at, at+1)
	return c.commit(ctx, s, c.reattach)
}

// endpointIndex returns the index of a container's endpoint in a network, or -1.
func (c *container) endpointIndex(ctx context.Context, networkID string) int {
	return slices.IndexFunc(c.get().GetSpec().GetEndpoints(), func(e *standalonepb.EndpointSpec) bool {
		found, err := c.e.cfg.Networks.Check(ctx, &standalonepb.EndpointSpec{Network: e.GetNetwork()})
		return err == nil && found == networkID
	})
}

// reattach is like attach, and also updates the container's addresses in /etc/hosts.
func (c *container) reattach(ctx context.Context, s *standalonepb.Container) error {
	if err := c.attach(ctx, s); err != nil {
		return err
	}
	d, err := c.describeRun(s)
	if err == nil {
		err = c.e.cfg.Runtime.WriteFiles(d)
	}
	c.warn(ctx, "update its hosts file", err)
	return nil
}
