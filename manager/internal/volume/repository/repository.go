// Package repository derives the locations and passwords of the backup repositories from the cluster's backup key.
// Stored backups depend on both derivations, so neither may change. A [Client] lets nodes work on the repositories.
package repository

import (
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/volume/rehearsal"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// Check returns an error unless the cluster can have repositories at the destination.
func Check(st *state.State, destination *clusterpb.BackupSpec) error {
	if err := feature.VolumeProtection.Require(st.Cluster(), "a backup of volumes"); err != nil {
		return err
	}
	if destination == nil && rehearsal.Of(st.Cluster()) != nil {
		return errdefs.ErrFailedPrecondition.WithMessage("this cluster is a rehearsal, which only lists and restores backups")
	}
	if destination == nil {
		return errdefs.ErrFailedPrecondition.WithMessage(`there is no backup destination: set one with "muster swarm backup schedule set"`)
	}
	return nil
}

// Of returns the repository of a volume, or of [state.ImageBackups], at a destination. The S3 key is empty if the state
// does not have the destination's secret.
func Of(st *state.State, destination *clusterpb.BackupSpec, name string) (*nodepb.Repository, error) {
	dir := "images"
	if name != state.ImageBackups {
		if err := spec.ValidateVolume(&clusterpb.VolumeSpec{Name: name}); err != nil {
			return nil, err
		}
		dir = "volumes/" + name
	}
	if err := Check(st, destination); err != nil {
		return nil, err
	}
	key := st.Secrets().GetBackupKey()
	if len(key) == 0 {
		return nil, errdefs.ErrNotFound.WithMessage("the cluster has no backups of volumes or images yet")
	}
	var all []*nodepb.Repository_Former // newest first
	for _, key := range slices.Backward(slices.Concat(st.Secrets().GetFormerBackupKeys(), [][]byte{key})) {
		password, err := hkdf.Expand(sha256.New, key, dir, sha256.Size)
		if err != nil {
			return nil, err
		}
		// Each key has its own repositories, because a new password would leave restic's master key unchanged. Also, a
		// cluster that is restored from a backup without a key gets another key, and must not touch the old repositories.
		keyID := sha256.Sum256(key)
		all = append(all, &nodepb.Repository_Former{Path: fmt.Sprintf("%s-%x/%s", st.Cluster().GetId(), keyID[:4], dir), Password: hex.EncodeToString(password)})
	}
	s3Key, _ := state.BackupSecret(st, destination)
	return &nodepb.Repository{Spec: destination, Path: all[0].GetPath(), Password: all[0].GetPassword(), S3Key: s3Key, Former: all[1:]}, nil
}

// RecipientsDigest identifies the public keys that passwords are encrypted to.
func RecipientsDigest(destination *clusterpb.BackupSpec) string {
	return Digest(destination.GetRecipients()...)
}

// Digest returns a short hash of a list. The state stores its results.
func Digest(parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\n")))
	return hex.EncodeToString(sum[:8])
}

// PasswordFile returns the path of a repository's encrypted password, relative to the destination.
func PasswordFile(r *nodepb.Repository) string {
	root, dir, _ := strings.Cut(r.GetPath(), "/")
	return root + "/keys/" + dir + "/password.age"
}
