package spec

import (
	"cmp"
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/port"
)

// SameTask reports whether two specs, with their resolved images, would produce equivalent tasks.
// It compares normalized specs: an explicit default equals an unset field, and the order of
// unordered lists is ignored.
//
// An image can also supply the user, working directory, stop signal and health check. For these settings, an
// explicit value always differs from an unset field.
func SameTask(a, b *clusterpb.TaskSpec, imagesOfA, imagesOfB []*clusterpb.ResolvedImage) bool {
	return proto.Equal(normalize(a, imagesOfA), normalize(b, imagesOfB))
}

// SameButPlacement is like SameTask but ignores placement.
func SameButPlacement(a, b *clusterpb.TaskSpec, imagesOfA, imagesOfB []*clusterpb.ResolvedImage) bool {
	x, y := normalize(a, imagesOfA), normalize(b, imagesOfB)
	x.Placement, y.Placement = nil, nil
	return proto.Equal(x, y)
}

// SamePorts reports whether both lists publish the same ports of a task, in any order. The host IP
// and allow list of an ingress port are ignored, because they do not affect tasks.
func SamePorts(a, b []*clusterpb.Port) bool {
	return slices.EqualFunc(sortedPorts(a), sortedPorts(b), func(p, q *clusterpb.Port) bool {
		return proto.Equal(p, q) || !port.HasHostMode(p) && proto.Equal(withoutAccessRules(p), withoutAccessRules(q))
	})
}

// withoutAccessRules returns a copy of the port without its host IP and allow list.
func withoutAccessRules(p *clusterpb.Port) *clusterpb.Port {
	p = proto.CloneOf(p)
	p.HostIp, p.Allow = "", nil
	return p
}

func sortedPorts(ports []*clusterpb.Port) []*clusterpb.Port {
	return slices.SortedFunc(slices.Values(ports), func(a, b *clusterpb.Port) int {
		return cmp.Or(cmp.Compare(a.GetProtocol(), b.GetProtocol()), cmp.Compare(a.GetPublished(), b.GetPublished()),
			cmp.Compare(a.GetTarget(), b.GetTarget()), cmp.Compare(a.GetMode(), b.GetMode()))
	})
}

// normalize returns a normalized copy of a spec with all defaults explicit. It is never nil.
func normalize(t *clusterpb.TaskSpec, images []*clusterpb.ResolvedImage) *clusterpb.TaskSpec {
	// Upgrading a cluster adds the newer fields to the specs of stored pods, which must keep running. Any real change of
	// those fields also changes the label with the hash of the pod template.
	if pod.IsKubernetes(t) {
		t = format.Strip(&clusterpb.Cluster{Format: format.Third}, t)
	}
	t = proto.CloneOf(t)
	if t == nil {
		t = &clusterpb.TaskSpec{}
	}
	for _, c := range t.GetContainers() {
		c.Image = content(images, c.GetImage())
		c.StopGracePeriod = durationpb.New(StopGracePeriod(c))
		c.DrainTimeout = durationpb.New(DrainTimeout(c))
		c.Readiness = Readiness(c)
		c.Init = new(c.GetInit())
		// Ignore the registry login of a Kubernetes container. The login comes from a Secret, and rotating that Secret
		// must not replace tasks.
		if c.GetExpand() {
			c.RegistryAuth = ""
		}
		if s, err := Signal(c.GetStopSignal()); err == nil {
			c.StopSignal = strconv.Itoa(int(s))
		}
		c.CapAdd, c.CapDrop = asSet(c.GetCapAdd()), asSet(c.GetCapDrop())
		for _, ref := range c.GetFiles() {
			if !ref.GetEnv() { // environment files have no target, so they keep their order
				ref.Target, ref.Mode = file.Path(ref), new(file.Mode(ref))
			}
		}
		slices.SortStableFunc(c.GetFiles(), func(a, b *clusterpb.FileReference) int { return cmp.Compare(a.GetTarget(), b.GetTarget()) })
		for _, m := range c.GetMounts() {
			normalizeMount(m, images)
		}
		slices.SortFunc(c.GetMounts(), func(a, b *clusterpb.Mount) int { return cmp.Compare(a.GetTarget(), b.GetTarget()) })
		slices.SortFunc(c.GetUlimits(), func(a, b *clusterpb.Ulimit) int { return cmp.Compare(a.GetName(), b.GetName()) })
	}
	// A service's aliases and addresses are sent to the nodes separately and do not affect the task.
	for _, a := range t.GetNetworks() {
		a.Aliases, a.Addresses = nil, nil
	}
	slices.SortFunc(t.GetNetworks(), func(a, b *clusterpb.AttachmentSpec) int { return cmp.Compare(a.GetNetwork(), b.GetNetwork()) })
	t.Log = normalizeLog(t.GetLog())
	slices.SortFunc(t.GetReservations().GetGeneric(), func(a, b *clusterpb.GenericResource) int { return cmp.Compare(a.GetKind(), b.GetKind()) })
	normalizeConfinement(t)
	r := t.GetRestart()
	t.Restart = &clusterpb.RestartPolicy{
		Condition: cmp.Or(r.GetCondition(), clusterpb.RestartPolicy_CONDITION_ANY), MaxAttempts: r.GetMaxAttempts(), InPlace: r.GetInPlace(),
		Delay: durationpb.New(RestartDelay(r)), MaxDelay: durationpb.New(RestartMaxDelay(r)), Window: durationpb.New(r.GetWindow().AsDuration()),
	}
	return t
}

// content returns the identity of an image: its digest, regardless of registry and name, or the
// name if the digest is not known.
func content(images []*clusterpb.ResolvedImage, name string) string {
	pinned := pod.Pinned(images, name)
	ref, err := image.Parse(pinned)
	if err != nil || !ref.IsPinned() {
		return pinned
	}
	return ref.Digest.String()
}

func asSet(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }
