package policy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/restrict"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
)

// CompareSnapshots orders snapshots by volume, oldest first.
func CompareSnapshots(a, b *nodepb.VolumeSnapshot) int {
	return cmp.Or(cmp.Compare(a.GetVolume(), b.GetVolume()), a.GetCreatedAt().AsTime().Compare(b.GetCreatedAt().AsTime()))
}

// FindSnapshot returns the snapshot with a name or ID among those of a volume.
func FindSnapshot(list []*nodepb.VolumeSnapshot, volume, ref string) (found *nodepb.VolumeSnapshot, err error) {
	for _, v := range list {
		if v.GetId() != ref && v.GetName() != ref {
			continue
		}
		if found != nil {
			return nil, fmt.Errorf("nodes %s and %s each have a snapshot %s of volume %s: choose one with --node: %w",
				found.GetHostname(), v.GetHostname(), ref, volume, errdefs.ErrFailedPrecondition)
		}
		found = v
	}
	if found == nil {
		return nil, fmt.Errorf("volume %s has no snapshot %s: %w", volume, text.Quote(ref), errdefs.ErrNotFound)
	}
	return found, nil
}

// RestoreTargets returns the volumes that a restore writes.
func RestoreTargets(r *nodepb.RestoreVolumeSnapshotRequest) []string {
	if len(r.GetTargets()) == 0 {
		return r.GetVolumes()
	}
	return r.GetTargets()
}

// CopySpec returns the spec of a volume that is created from a snapshot or a backup of another one. It has the source's
// size limit and labels, but no settings and no owner. A name with the prefix of the source's stack keeps it in that scope.
func CopySpec(source *clusterpb.VolumeSpec, name string) *clusterpb.VolumeSpec {
	labels := maps.Clone(Replace(source.GetLabels(), nil))
	maps.DeleteFunc(labels, func(key, _ string) bool {
		return slices.ContainsFunc([]string{"muster.kube.", "com.docker.compose.", "com.docker.volume."},
			func(prefix string) bool { return strings.HasPrefix(key, prefix) })
	})
	scope := cmp.Or(labels[stack.Label], labels[restrict.ScopeLabel])
	delete(labels, stack.Label)
	delete(labels, restrict.ScopeLabel)
	if scope != "" && strings.HasPrefix(name, scope+"_") {
		labels[restrict.ScopeLabel] = scope
	}
	return &clusterpb.VolumeSpec{Name: name, Labels: labels, Options: source.GetOptions()}
}

// maxVolumes limits the volumes of one request.
const maxVolumes = 1000

// ValidateVolumes checks the volume names of a request.
func ValidateVolumes(names []string) error {
	if len(names) == 0 || len(names) > maxVolumes {
		return fmt.Errorf("%d volumes: specify 1 to %d: %w", len(names), maxVolumes, errdefs.ErrInvalidArgument)
	}
	for i, name := range names {
		if err := spec.ValidateVolume(&clusterpb.VolumeSpec{Name: name}); err != nil {
			return err
		}
		if slices.Contains(names[:i], name) {
			return fmt.Errorf("volume %s is specified twice: %w", name, errdefs.ErrInvalidArgument)
		}
	}
	return nil
}

// ValidateSnapshot checks a request for a snapshot.
func ValidateSnapshot(r *nodepb.CreateVolumeSnapshotRequest) error {
	if name := r.GetSnapshot(); name != "" && ValidateVolumes([]string{name}) != nil {
		return fmt.Errorf("snapshot name %s: use 1 to 255 letters, digits, hyphens, underscores and dots, starting with a letter or digit: %w",
			text.Quote(name), errdefs.ErrInvalidArgument)
	}
	return cmp.Or(ValidateVolumes(r.GetVolumes()), validatePause(r.GetMaxPause()))
}

// ValidateRestore checks a request for a restore.
func ValidateRestore(r *nodepb.RestoreVolumeSnapshotRequest) error {
	if len(RestoreTargets(r)) != len(r.GetVolumes()) {
		return fmt.Errorf("%d targets for %d volumes: specify one for each volume, or none: %w", len(r.GetTargets()), len(r.GetVolumes()), errdefs.ErrInvalidArgument)
	}
	return cmp.Or(ValidateVolumes(r.GetVolumes()), ValidateVolumes(RestoreTargets(r)))
}

// ValidateExport checks the options of a backup.
func ValidateExport(r *nodepb.ExportVolumeRequest) error {
	if r.GetLive() && r.GetSnapshot() || r.GetFromSnapshot() != "" && (r.GetLive() || r.GetSnapshot()) {
		return fmt.Errorf("specify only one of --live, --snapshot and --from-snapshot: %w", errdefs.ErrInvalidArgument)
	}
	return validatePause(r.GetMaxPause())
}

func validatePause(d *durationpb.Duration) error {
	if d != nil && (d.AsDuration() < time.Millisecond || d.AsDuration() > time.Hour) {
		return fmt.Errorf("maximum pause %s: use 1ms to 1h: %w", d.AsDuration(), errdefs.ErrInvalidArgument)
	}
	return nil
}
