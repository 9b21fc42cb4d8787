// Package backupkey stores the private keys of backups on the client.
package backupkey

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"filippo.io/age"

	"github.com/muster/muster/cli/backupfile"
	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/atomicfile"
	"github.com/muster/muster/internal/contextdir"
	"github.com/muster/muster/proto/backup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// subdirectory is below the contexts, which have credentials too, and are outside the user's projects.
const subdirectory = "backup-keys"

// Create durably writes a new key file, in the format of age-keygen.
func Create(path string, key *age.X25519Identity, now time.Time) error {
	return atomicfile.CreateFunc(path, func(w io.Writer) error {
		_, err := fmt.Fprintf(w, "# created: %s\n# public key: %s\n%s\n", now.UTC().Format(time.RFC3339), key.Recipient(), key)
		return err
	})
}

// Stored returns the public keys of the readable key files, by path. Callers report a missing key.
func Stored(env *command.Env) map[string]string {
	recipients := make(map[string]string)
	dir := filepath.Join(contextdir.Find(env.Getenv), subdirectory)
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		content, _ := backupfile.ReadKeyFile(env, "identity-file", filepath.Join(dir, e.Name()))
		keys, _ := age.ParseIdentities(strings.NewReader(content))
		for _, identity := range keys {
			if key, ok := identity.(*age.X25519Identity); ok {
				recipients[filepath.Join(dir, e.Name())] = key.Recipient().String()
			}
		}
	}
	return recipients
}

// Ensure validates a cluster's new schedule, and sets its recipients: those of the last schedule, or else a key on this
// computer. It reuses a stored key only if the cluster has never had a schedule, because a rotation may have replaced it.
func Ensure(env *command.Env, c *clusterpb.Cluster, schedule *clusterpb.BackupSpec) error {
	if schedule.Recipients = c.GetLastBackupRecipients(); len(schedule.GetRecipients()) > 0 {
		fmt.Fprintln(env.Err, `Using the backup key of the last schedule. If it is lost, run "muster swarm backup schedule rotate-key".`)
		return backup.ValidateSpec(schedule)
	}
	parent := contextdir.Find(env.Getenv)
	key, err := age.GenerateX25519Identity()
	if err != nil || parent == "" {
		return cmp.Or(err, errors.New("there is no directory for the backup key: set HOME or MUSTER_CONTEXT_DIR"))
	}
	path := filepath.Join(parent, subdirectory, filepath.Base(c.GetId()+".key"))
	stored := Stored(env)[path]
	if mayBeReplaced := c.GetBackupRetention() != nil || !feature.Releases.In(c); mayBeReplaced && stored != "" {
		path = fmt.Sprintf("%s-%.8s.key", strings.TrimSuffix(path, ".key"), strings.TrimPrefix(key.Recipient().String(), "age1"))
		stored = ""
	}
	schedule.Recipients = []string{cmp.Or(stored, key.Recipient().String())}
	if err := backup.ValidateSpec(schedule); err != nil || stored != "" {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := atomicfile.Write(filepath.Join(parent, subdirectory, ".gitignore"), []byte("*\n")); err != nil { // some users track ~/.config
		return err
	}
	if err := Create(path, key, env.Now()); err != nil {
		return fmt.Errorf("cannot read or create the backup key: %w", err)
	}
	return atomicfile.SyncDir(parent)
}
