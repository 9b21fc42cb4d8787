package privilege

import (
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// ClusterCredential describes how the cluster itself uses a secret, or returns "" if it does not. Only
// admins may access such a secret.
func ClusterCredential(st *state.State, f *clusterpb.File) string {
	if state.IsBackupSecret(st.Cluster(), f) {
		return "the access key of the backup schedule"
	}
	if state.IsACMESecret(st.Cluster(), f) {
		return "a credential of the ACME settings"
	}
	for v := range st.Volumes() {
		if volume.HasSecret(v, f.GetId()) {
			return "the mount options of a volume"
		}
	}
	return ""
}

// MountedCredential returns a description of a cluster credential that the task spec mounts, or "" if
// it mounts none.
func MountedCredential(st *state.State, t *clusterpb.TaskSpec) string {
	for _, c := range t.GetContainers() {
		for _, ref := range c.GetFiles() {
			f, _ := st.FileByName(ref.GetKind(), ref.GetName())
			if use := ClusterCredential(st, f); use != "" {
				return use + " (secret " + ref.GetName() + ")"
			}
		}
	}
	return ""
}
