package scheduler

import (
	"path"
	"slices"
	"strings"

	"github.com/muster/muster/internal/volume/rehearsal"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/raftstore/state"
)

// escapesRehearsal returns the reason why a rehearsal does not start a task, or "". The firewall cannot confine what the
// host does on behalf of a task.
func escapesRehearsal(s *state.State, t *clusterpb.Task) string {
	if rehearsal.Of(s.Cluster()) == nil {
		return ""
	}
	const needsEgress = ", which a rehearsal allows only with --allow-egress"
	confined := rehearsal.DeniesEgress(s.Cluster())
	if confined && network.Instead(t.GetSpec()) == network.Host {
		return "it uses the host's network" + needsEgress
	}
	for _, m := range pod.Mounts(t.GetSpec()) {
		record, _ := s.Volume(m.GetVolume().GetVolume().GetName())
		paths := []string{m.GetBind().GetSource()}
		for _, v := range []*clusterpb.VolumeSpec{m.GetVolume().GetVolume(), record.GetSpec()} {
			if confined && isOnFileServer(v) {
				return "it mounts " + v.GetOptions()["device"] + " from a file server" + needsEgress
			}
			paths = append(paths, v.GetOptions()["device"])
		}
		if !m.GetReadOnly() && slices.ContainsFunc(paths, func(p string) bool { return overlapsBackups(s, p) }) {
			return "its mount " + m.GetTarget() + " could write to the backups, which a rehearsal only reads"
		}
	}
	return ""
}

// isOnFileServer is true for every type of mount that is not known to be local.
func isOnFileServer(v *clusterpb.VolumeSpec) bool {
	return !slices.Contains([]string{"", "none", "bind", "tmpfs", "ext4", "xfs", "btrfs"}, v.GetOptions()["type"])
}

// overlapsBackups reports whether a path on the host contains a directory of the original's backups, or is inside one.
func overlapsBackups(s *state.State, hostPath string) bool {
	contains := func(dir, p string) bool {
		return path.IsAbs(dir) && path.IsAbs(p) && strings.HasPrefix(path.Clean(p)+"/", strings.TrimSuffix(path.Clean(dir), "/")+"/")
	}
	// The origin may be just the directory of a downloaded file, with unrelated data next to it.
	source, origin := rehearsal.Of(s.Cluster()).GetSource().GetDestination(), s.Secrets().GetDataRestore().GetOrigin().GetDestination()
	return contains(source, hostPath) || contains(hostPath, source) || contains(hostPath, origin)
}
