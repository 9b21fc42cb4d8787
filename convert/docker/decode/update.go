package decode

import (
	"cmp"
	"slices"

	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
)

// UpdateService returns the request that updates old for a client of API version 1.minor, and
// warnings for the user.
//
// The client sends a complete spec but cannot express all of muster's fields. The update is
// therefore a three-way merge: it changes only the fields that differ between s and that client's
// view of old. Sidecars, schedules, canaries and similar settings are preserved.
func UpdateService(old *clusterpb.Service, s ServiceSpec, minor int) (*controlpb.UpdateServiceRequest, []string, error) {
	shown := showSpec(rollout.Present(old))
	dropNewerFields(&shown.TaskTemplate, minor)
	var r reader
	read, sent := serviceSpec(new(reader), ServiceSpec{ServiceSpec: shown}), serviceSpec(&r, s)
	if r.err != nil {
		return nil, nil, r.err
	}
	if sent.GetName() == "" {
		sent.Name = read.GetName()
	}
	// A changed ForceUpdate counter requests a restart. The value 0 never requests a restart, because a client that
	// has not read the counter sends 0.
	counter, restarts := s.TaskTemplate.ForceUpdate, old.GetRestarts()
	force := counter != 0 && counter != shown.TaskTemplate.ForceUpdate
	if force {
		restarts = rollout.NextRestart(old)
	}
	request := &controlpb.UpdateServiceRequest{
		Service: old.GetId(), Version: old.GetVersion(), AllowUnresolved: true, Force: force, DockerForm: serviceForm(s, restarts),
	}

	was, is := pod.Main(read.GetTask()), pod.Main(sent.GetTask())
	ref, err := image.Parse(is.GetImage())
	if err != nil {
		return nil, nil, err
	}
	if isSameReference(ref, was.GetImage()) || isSameReference(ref, pod.Image(old.GetSpec().GetTask(), old.GetImages())) {
		is.Image = was.GetImage()
	}
	if force && !ref.IsPinned() {
		// Resolve the tag again. Docker's nodes pull the tag for each new task, and deploy tools rely on that.
		request.Resolve = controlpb.ResolveImages_RESOLVE_IMAGES_ALWAYS
	}
	// Use the client's platforms only if the client pinned the image or changed the platforms. Otherwise the
	// client merely echoed the old image's platforms, which may be wrong for an image that is not resolved yet.
	if ref.IsPinned() || !slices.Equal(orZero(s.TaskTemplate.Placement).Platforms, shown.TaskTemplate.Placement.Platforms) {
		request.Platforms = platforms(s)
	}
	request.Spec = mergeSpec(old.GetSpec(), read, sent)
	if opensPort(request.GetSpec().GetPorts(), old.GetSpec().GetPorts()) {
		r.warn("EndpointSpec.Ports", `a new port is open to all clients, unlike some of the service's previous ports; restrict it with "muster service update"`)
	}
	return request, r.warnings, nil
}

// isSameReference reports whether both arguments are the same image reference. It allows for the form that Docker's
// Go client sends back: without docker.io, and with the default tag.
func isSameReference(ref image.Ref, other string) bool {
	o, err := image.Parse(other)
	return err == nil && ref.Name() == o.Name() && ref.Digest == o.Digest
}

// dropNewerFields clears the fields that a client of API version 1.minor does not support and so
// cannot send back. The versions come from the API's change log.
func dropNewerFields(t *swarm.TaskSpec, minor int) {
	insertEmpty(t)
	t.Resources.Limits = cmp.Or(t.Resources.Limits, new(swarm.Limit))
	c := t.ContainerSpec
	t.Resources.SwapBytes, t.Resources.MemorySwappiness = nil, nil // 1.52
	if minor < 46 {
		c.OomScoreAdj = 0
	}
	for _, m := range c.Mounts {
		if minor < 45 && m.VolumeOptions != nil {
			m.VolumeOptions.Subpath = ""
		}
	}
	if minor < 44 {
		c.Privileges = nil
		if c.Healthcheck != nil {
			c.Healthcheck.StartInterval = 0
		}
	}
	if minor < 41 {
		c.CapabilityAdd, c.CapabilityDrop, c.Ulimits, t.Resources.Limits.Pids = nil, nil, nil, 0
	}
	if minor < 40 {
		c.Sysctls, t.Placement.MaxReplicas = nil, 0
	}
	if minor < 37 {
		c.Init = nil
	}
}

// mergeSpec applies a client's changes to old and returns the result. The changes are the difference between the spec
// that the client read and the spec that it sent. The caller must not use the arguments "read" and "sent" afterwards.
func mergeSpec(old, read, sent *clusterpb.ServiceSpec) *clusterpb.ServiceSpec {
	out := proto.CloneOf(old)
	main := pod.Main(out.GetTask())
	merge(main.ProtoReflect(), pod.Main(read.GetTask()).ProtoReflect(), pod.Main(sent.GetTask()).ProtoReflect())
	keepMounts(main, pod.Main(read.GetTask()), pod.Main(old.GetTask()))
	keepWritableCopies(main.GetFiles(), pod.Main(old.GetTask()).GetFiles())
	read.Task.Containers, sent.Task.Containers = nil, nil
	merge(out.ProtoReflect(), read.ProtoReflect(), sent.ProtoReflect())

	if h := main.GetHealth(); len(h.GetTest()) > 0 {
		h.Http, h.Tcp, h.Grpc = "", 0, "" // the test command replaces these checks: a container has only one kind of check
	}
	// The merge function replaces a changed list entirely. List items thereby lose the settings that the client
	// cannot see, so restore those settings.
	keepPortAccess(out.GetPorts(), old.GetPorts())
	keepAddresses(out.GetTask().GetNetworks(), old.GetTask().GetNetworks())
	return out
}

// keepPortAccess preserves each port's access restrictions. A new or renumbered port inherits the
// restrictions of an old port that has the same target or published port. The client cannot see the
// restrictions, and its edit must not open the target to everyone.
func keepPortAccess(next, old []*clusterpb.Port) {
	if slices.ContainsFunc(next, isRestricted) {
		// A client cannot set restrictions. If the list has restrictions, it must therefore be the unchanged old
		// list.
		return
	}
	for _, p := range next {
		i := indexOfPort(old, p)
		if i < 0 {
			i = slices.IndexFunc(old, func(o *clusterpb.Port) bool {
				return isRestricted(o) && o.GetProtocol() == p.GetProtocol() &&
					(o.GetTarget() == p.GetTarget() || o.GetPublished() == p.GetPublished() && p.GetPublished() != 0)
			})
		}
		if i >= 0 {
			p.HostIp, p.Allow = old[i].GetHostIp(), old[i].GetAllow()
		}
	}
}

// opensPort reports whether an update adds an unrestricted port to a service that has restricted ports.
func opensPort(next, old []*clusterpb.Port) bool {
	return slices.ContainsFunc(old, isRestricted) &&
		slices.ContainsFunc(next, func(p *clusterpb.Port) bool { return !isRestricted(p) && indexOfPort(old, p) < 0 })
}

func isRestricted(p *clusterpb.Port) bool { return p.GetHostIp() != "" || len(p.GetAllow()) > 0 }

func indexOfPort(list []*clusterpb.Port, p *clusterpb.Port) int {
	return slices.IndexFunc(list, func(o *clusterpb.Port) bool {
		return o.GetProtocol() == p.GetProtocol() && o.GetTarget() == p.GetTarget() && o.GetPublished() == p.GetPublished()
	})
}

func keepAddresses(next, old []*clusterpb.AttachmentSpec) {
	for _, a := range next {
		for _, o := range old {
			if o.GetNetwork() == a.GetNetwork() {
				a.Addresses = o.GetAddresses()
			}
		}
	}
}

// keepMounts restores the settings that the client could not read: pod mounts, and volume subpaths if the client's
// API version does not support them.
func keepMounts(next, read, old *clusterpb.ContainerSpec) {
	for _, m := range old.GetMounts() {
		is, was := mountAt(next, m.GetTarget()), mountAt(read, m.GetTarget())
		switch v := is.GetVolume(); {
		case is == nil && was == nil:
			next.Mounts = append(next.Mounts, m)
		case v != nil && v.GetVolume().GetName() == m.GetVolume().GetVolume().GetName() && v.GetSubpath() == was.GetVolume().GetSubpath():
			v.Subpath = m.GetVolume().GetSubpath()
		}
	}
}

// keepWritableCopies keeps a config writable if the client has changed neither its target nor its owner.
func keepWritableCopies(next, old []*clusterpb.FileReference) {
	for _, ref := range next {
		isSame := func(o *clusterpb.FileReference) bool {
			return o.GetKind() == ref.GetKind() && o.GetName() == ref.GetName() && file.Path(o) == file.Path(ref)
		}
		hasOwner := max(ref.GetUid(), ref.GetGid()) > 0
		if i := slices.IndexFunc(old, isSame); i >= 0 && !hasOwner {
			ref.Writable = old[i].GetWritable()
		}
	}
}

func mountAt(c *clusterpb.ContainerSpec, target string) *clusterpb.Mount {
	for _, m := range c.GetMounts() {
		if m.GetTarget() == target {
			return m
		}
	}
	return nil
}
