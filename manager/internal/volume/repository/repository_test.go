package repository_test

import (
	"bytes"
	"testing"

	"github.com/muster/muster/manager/internal/volume/repository"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// The expected values come from another implementation of HKDF and SHA-256.
func TestDerivationIsStable(t *testing.T) {
	st := storetest.State(t,
		state.CreateCluster(&raftpb.CreateCluster{Id: "c1", Format: format.Fourth}), state.CreateBackupKey(bytes.Repeat([]byte("k"), 32)))
	r, err := repository.Of(st, &clusterpb.BackupSpec{Destination: "/backups"}, "db")
	const password = "555e21a8ff4f4da1fcddf934cf480c20f6d00c1a5f86b2a551761e14d3e83b26"
	if err != nil || r.GetPath() != "c1-5e318f8c/volumes/db" || r.GetPassword() != password {
		t.Errorf("got %s with the password %s: %v", r.GetPath(), r.GetPassword(), err)
	}
}
