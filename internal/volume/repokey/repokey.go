// Package repokey derives the locations and the keys of a cluster's repositories from its backup keys. Stored backups
// depend on each derivation, so none may change.
package repokey

import (
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// DefinitionEntry is the key of RepositoryBackup.application that has the encrypted definition of the volume's stack.
const DefinitionEntry = "definition/encrypted"

// VolumeEntry is the prefix of the keys of RepositoryBackup.application that name the volumes of the stack.
const VolumeEntry = "volume/"

// VolumeDir returns the directory of a volume's repository.
func VolumeDir(name string) string { return "volumes/" + name }

// Locations returns the repository in a directory for each backup key, newest first. Each key has its own repositories,
// because a new password would leave restic's master key unchanged. Also, a cluster that is restored from a backup
// without a key gets another key, and must not touch the old repositories.
func Locations(clusterID string, secrets *clusterpb.ClusterSecrets, dir string) (all []*clusterpb.ForeignRepository_Location, _ error) {
	for _, key := range newestFirst(secrets) {
		password, err := hkdf.Expand(sha256.New, key, dir, sha256.Size)
		if err != nil {
			return nil, err
		}
		keyID := sha256.Sum256(key)
		all = append(all, &clusterpb.ForeignRepository_Location{Path: fmt.Sprintf("%s-%x/%s", clusterID, keyID[:4], dir), Password: hex.EncodeToString(password)})
	}
	return all, nil
}

// DefinitionKeys returns the keys of the definitions in a volume's repository, newest first. They differ from the
// passwords, because the volume's node gets those, and must not read the secrets of the stack's other services.
func DefinitionKeys(secrets *clusterpb.ClusterSecrets, name string) (keys [][]byte, _ error) {
	for _, key := range newestFirst(secrets) {
		derived, err := hkdf.Expand(sha256.New, key, "definitions/"+name, sha256.Size)
		if err != nil {
			return nil, err
		}
		keys = append(keys, derived)
	}
	return keys, nil
}

func newestFirst(secrets *clusterpb.ClusterSecrets) [][]byte {
	keys := slices.Concat(secrets.GetFormerBackupKeys(), [][]byte{secrets.GetBackupKey()})
	slices.Reverse(keys)
	return keys
}
