package data

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
)

// passwordsFor returns the stored passwords of the volume data that a private key opens.
func (o *restoreOperator) passwordsFor(keyFile string) (passwords []string) {
	o.T().Helper()
	key, err := os.ReadFile(filepath.Join(o.WorkDir, keyFile))
	o.must(err)
	identities, err := age.ParseIdentities(bytes.NewReader(key))
	o.must(err)
	files, _ := filepath.Glob(filepath.Join(o.WorkDir, "bucket/*/keys/volumes/data/password.age"))
	for _, name := range files {
		encrypted, err := os.ReadFile(name)
		o.must(err)
		if r, err := age.Decrypt(bytes.NewReader(encrypted), identities...); err == nil {
			password, _ := io.ReadAll(r)
			passwords = append(passwords, string(password))
		}
	}
	return passwords
}

func (o *restoreOperator) expectKeys(want string) {
	o.T().Helper()
	time.Sleep(5 * time.Second)
	if got := strings.Fields(o.muster("volume backups ls --format {{.Key}} data", 0, "")); strings.Join(got, " ") != want {
		o.T().Fatalf("the backups have the keys %v, want %s", got, want)
	}
}

func TestRemovedRecipientReadsNoNewBackup(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		first, leaked := o.Repositories.Backups("/data")[0].GetId(), o.muster("volume backups key data", 0, "")
		o.fill("w1", "second", "data", "wal")
		o.do("swarm backup keygen new")
		o.muster("swarm backup schedule set --volumes -R new.pub "+filepath.Join(o.WorkDir, "bucket"), 0, "Replaced the backup key")
		for line := range strings.Lines(o.muster("volume backups key data", 0, "")) {
			if strings.Contains(leaked, line) {
				o.T().Errorf("unchanged: %s", line)
			}
		}
		o.expectKeys("former current")
		password := o.muster("volume backups key -q data", 0, "")
		if old, now := o.passwordsFor("key"), o.passwordsFor("new"); len(old) > 0 || len(now) != 2 || !slices.Contains(now, password) {
			o.T().Errorf("the old key opens %d passwords, and the new one %d", len(old), len(now))
		}
		o.muster("events --since 1h --until 0s --filter type=cluster", 0, "rotate: backup-key")
		o.do("volume backups check data", "volume backups restore -f data "+first)
		o.expectDB("w1", "saved")
	})
}

func TestRetentionContinuesAcrossKeys(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.do("swarm backup schedule set --volumes --keep 3 -R key.pub " + filepath.Join(o.WorkDir, "bucket"))
		o.expectKeys("current")
		o.muster("swarm backup schedule rotate-key", 0, "Backed up volume data")
		o.muster("swarm backup schedule rotate-key", 0, "recipients are unchanged")
		o.expectKeys("former former current")
		o.do("swarm backup schedule run")
		o.expectKeys("former former current current")
		o.do("swarm backup schedule run") // the oldest manual backup expires, and the scheduled one stays
		o.expectKeys("former current current current")

		// The backups of former keys do not hide the loss of the newer ones.
		location := strings.Split(o.muster("volume backups key data", 0, ""), "'")[1]
		o.Repositories.Remove(location)
		o.muster("volume backups create data", 1, "earlier backups are missing")
	})
}

// The new key has no repository yet, so the new cluster backup must find the older volume backups.
func TestTotalLossAfterTheKeyWasReplaced(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.PowerOff(o.Nodes["w1"])
		o.do("swarm backup keygen new")
		o.muster("swarm backup schedule rotate-key -R new.pub", 1, "Replaced the backup key.*cannot back up volume")
		o.must(os.Rename(filepath.Join(o.WorkDir, "new"), filepath.Join(o.WorkDir, "key")))
		o.loseAll()
		o.restoreCluster("--remove-unreachable bucket", 0, "")
		o.expectDB("i1", "saved")
	})
}
