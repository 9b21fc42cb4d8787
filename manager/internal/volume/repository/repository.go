// Package repository locates the cluster's backup repositories. A [Client] lets nodes work on them.
package repository

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/volume/rehearsal"
	"github.com/muster/muster/internal/volume/repokey"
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
		dir = repokey.VolumeDir(name)
	}
	if err := Check(st, destination); err != nil {
		return nil, err
	}
	if len(st.Secrets().GetBackupKey()) == 0 {
		return nil, errdefs.ErrNotFound.WithMessage("the cluster has no backups of volumes or images yet")
	}
	locations, err := repokey.Locations(st.Cluster().GetId(), st.Secrets(), dir)
	if err != nil {
		return nil, err
	}
	s3Key, _ := state.BackupSecret(st, destination)
	return At(&clusterpb.ForeignRepository{Origin: destination, OriginKey: s3Key, Locations: locations}), nil
}

// At returns the repository that has the given locations.
func At(from *clusterpb.ForeignRepository) *nodepb.Repository {
	r := &nodepb.Repository{Spec: from.GetOrigin(), S3Key: from.GetOriginKey()}
	for i, l := range from.GetLocations() {
		if i == 0 {
			r.Path, r.Password = l.GetPath(), l.GetPassword()
		} else {
			r.Former = append(r.Former, &nodepb.Repository_Former{Path: l.GetPath(), Password: l.GetPassword()})
		}
	}
	return r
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
