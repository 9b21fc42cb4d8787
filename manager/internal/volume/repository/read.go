package repository

import (
	"github.com/muster/muster/internal/volume/rehearsal"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/raftstore/state"
)

// ToRead returns a repository for listings and restores, which change nothing at the destination. A rehearsal has no
// schedule. It reads the origin of the cluster's backup if that had the volumes, and otherwise the original's destination.
func ToRead(st *state.State, name string) (*nodepb.Repository, error) {
	r := rehearsal.Of(st.Cluster())
	if r == nil {
		return Of(st, st.Cluster().GetBackups().GetSpec(), name)
	}
	d := st.Secrets().GetDataRestore()
	for v := range st.Volumes() {
		if v.GetRestore().GetFromOrigin() && d.GetOrigin() != nil {
			return AtOrigin(st, name)
		}
	}
	return Of(st, r.GetSource(), name)
}

// AtOrigin returns a repository at the location from which the cluster's backup was restored. It is only for reading.
func AtOrigin(st *state.State, name string) (*nodepb.Repository, error) {
	d := st.Secrets().GetDataRestore()
	r, err := Of(st, d.GetOrigin(), name)
	if err == nil {
		r.S3Key = d.GetOriginKey()
	}
	return r, err
}
