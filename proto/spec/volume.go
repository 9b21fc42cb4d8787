package spec

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/volume"
)

const (
	minVolumeSize    = 1 << 20
	maxVolumeSize    = 1 << 60
	maxTopologies    = 16 // applies separately to required and preferred topologies
	maxVolumeSecrets = 16
)

// ValidateVolume rejects a volume that no node could create.
func ValidateVolume(v *clusterpb.VolumeSpec) error {
	if v.GetName() == "" {
		return invalid("the volume has no name")
	}
	if err := validateStrings(v); err != nil {
		return err
	}
	return validateVolume(v)
}

func validateVolume(v *clusterpb.VolumeSpec) error {
	if v.GetName() != "" {
		if err := validateVolumeWords("volume name", v.GetName()); err != nil {
			return err
		}
	}
	if err := validateLabels("volume", v.GetLabels()); err != nil {
		return err
	}
	return validateVolumeOptions(v)
}

// validateVolumeOptions validates a volume's driver options, as Docker's "local" driver does.
func validateVolumeOptions(v *clusterpb.VolumeSpec) error {
	options := v.GetOptions()
	for _, key := range slices.Sorted(maps.Keys(options)) {
		if !slices.Contains([]string{"type", "device", "o", volume.SizeOption}, key) {
			return invalid("volume option %s: use type, device and o, as in mount(8), or size", text.Quote(key))
		}
		if err := text.CheckLine("volume option "+key, options[key]); err != nil {
			return err
		}
	}
	switch size, limited := options[volume.SizeOption]; {
	case limited && len(options) > 1:
		return invalid(`volume option "size" applies only to a node's disk: omit it when using type, device and o`)
	case limited && (volume.Limit(v) < minVolumeSize || volume.Limit(v) > maxVolumeSize):
		return invalid("volume size %s: use 1m to 1024p, such as 10g", text.Quote(size))
	case !limited && len(options) > 0 && (options["type"] == "" || options["device"] == ""):
		return invalid("volume options: type and device are both required for a mount, such as type=nfs and device=server:/path")
	}
	return nil
}

// ValidateVolumePolicy rejects a policy that is invalid for the volume.
func ValidateVolumePolicy(v *clusterpb.VolumeSpec, p *clusterpb.VolumePolicy) error {
	if err := validateStrings(p); err != nil {
		return err
	}
	external, limit := volume.IsExternal(v), cmp.Or(volume.Limit(v), maxVolumeSize)
	switch {
	case p.GetScope() == clusterpb.VolumePolicy_SCOPE_MULTI && !external:
		return invalid("scope multi: a volume on a node's disk exists only on that node; use scope single, or specify a file server with the options type and device")
	case len(p.GetSecrets()) > 0 && !external:
		return invalid("a volume's secrets are passed as mount options, but this volume mounts nothing: " +
			"specify a file server with the options type and device")
	case len(p.GetSecrets()) > maxVolumeSecrets:
		return invalid("%d secrets: a volume can have at most %d", len(p.GetSecrets()), maxVolumeSecrets)
	case p.GetRequiredBytes() != 0 && external:
		return invalid("required bytes apply to a node's disk: omit them for a volume with type and device")
	case p.GetRequiredBytes() < 0 || p.GetRequiredBytes() > limit:
		return invalid("%d required bytes: use 0 up to the volume's limit of %d", p.GetRequiredBytes(), limit)
	}
	if p.GetGroup() != "" {
		if err := validateVolumeWords("volume group", p.GetGroup()); err != nil {
			return err
		}
	}
	return cmp.Or(
		validateVolumeWords("mount option", slices.Sorted(maps.Keys(p.GetSecrets()))...),
		validateTopologies(p.GetRequired()), validateTopologies(p.GetPreferred()),
		validateSelectors(&clusterpb.Placement{NodeSelectors: p.GetNodeSelectors()}),
	)
}

func validateVolumeWords(field string, words ...string) error {
	return validatePattern(field, volumeName, maxVolumeName, "1 to 255 letters, digits, hyphens, underscores and dots, starting with a letter or digit", words...)
}

func validateTopologies(list []*clusterpb.Topology) error {
	if len(list) > maxTopologies {
		return invalid("%d topologies: use at most %d", len(list), maxTopologies)
	}
	for _, t := range list {
		if len(t.GetLabels()) == 0 {
			return invalid("a topology is empty: specify node labels, such as zone=a")
		}
		if err := ValidateNodeLabels(t.GetLabels()); err != nil {
			return fmt.Errorf("topology: %w", err)
		}
	}
	return nil
}

// NextTasks yields placeholders for a service's future tasks, with only the fields that volume names depend on. If
// the spec has templates, it yields a placeholder for each slot, including empty slots, plus a placeholder for the
// replacement of each existing task. Otherwise it yields only a placeholder for the first slot.
func NextTasks(svc *clusterpb.Service, tasks iter.Seq[*clusterpb.Task], nodes iter.Seq[*clusterpb.Node]) iter.Seq[*clusterpb.Task] {
	after := func(t *clusterpb.Task) *clusterpb.Task {
		return &clusterpb.Task{
			ServiceId: svc.GetId(), ServiceName: svc.GetSpec().GetName(), ServiceLabels: svc.GetSpec().GetLabels(), Spec: svc.GetSpec().GetTask(),
			Slot: t.GetSlot(), SlotNodeId: t.GetSlotNodeId(), NodeId: t.GetNodeId(),
		}
	}
	return func(yield func(*clusterpb.Task) bool) {
		if !yield(after(&clusterpb.Task{Slot: 1})) || !hasTemplates(svc.GetSpec().GetTask()) {
			return
		}
		for _, t := range slices.AppendSeq(additionalSlots(svc, nodes), tasks) {
			if t.GetDesired() < lifecycle.Remove && !yield(after(t)) {
				return
			}
		}
	}
}

// additionalSlots returns a placeholder task for each slot after the first. A scheduled global job may have
// no tasks between its runs, so each node counts as one of its slots. For an autoscaled service, every slot
// up to the policy's maximum counts, because the service may scale up again.
func additionalSlots(svc *clusterpb.Service, nodes iter.Seq[*clusterpb.Node]) (slots []*clusterpb.Task) {
	s := svc.GetSpec()
	for slot := uint32(2); slot <= max(Replicas(s), svc.GetAutoscale().GetPolicy().GetMax()); slot++ {
		slots = append(slots, &clusterpb.Task{Slot: slot})
	}
	if IsGlobal(s) && job.IsScheduled(s) {
		for n := range nodes {
			slots = append(slots, &clusterpb.Task{SlotNodeId: n.GetId()})
		}
	}
	return slots
}

// Covers reports whether one of the mounts has the given path, or one of its parent directories, as its target. The
// path must be clean. If the image declares a volume at a covered path, that volume is not created.
func Covers(mounts []*clusterpb.Mount, at string) bool {
	return slices.ContainsFunc(mounts, func(m *clusterpb.Mount) bool { return within(at, MountPath(m)) })
}

// ReplacesImageVolume reports whether a container has its own content at the clean path of an image's volume, so that
// the volume is not created. Secrets and configs are read-only, so they do not replace a volume below them.
func ReplacesImageVolume(c *clusterpb.ContainerSpec, at string) bool {
	isAt := func(ref *clusterpb.FileReference) bool { return !ref.GetEnv() && file.Path(ref) == at }
	return Covers(c.GetMounts(), at) || slices.ContainsFunc(c.GetFiles(), isAt)
}

// AnonymousVolumes returns the sorted paths of the known volumes that a service's images declare. It omits a path
// that the container replaces. Each such volume is removed with its task.
func AnonymousVolumes(svc *clusterpb.Service) (paths []string) {
	for _, c := range svc.GetSpec().GetTask().GetContainers() {
		for _, at := range pod.Resolved(svc.GetImages(), c.GetImage()).GetVolumes() {
			if !ReplacesImageVolume(c, at) {
				paths = append(paths, at)
			}
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// FollowsVolume reports whether a task of svc must run on the node that has the named volume. If the result is false,
// each node that runs the service has its own copy. v is the volume object, and may be nil.
func FollowsVolume(svc *clusterpb.Service, t *clusterpb.Task, name string, v *clusterpb.Volume) bool {
	global := t.GetSlotNodeId() != "" || IsGlobal(svc.GetSpec())
	return volume.SingleNode(v) || !global && slices.Contains(OwnVolumes(t, svc.GetSpec().GetReplicated().GetReplicas()), name)
}
