package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/daemon/address"
	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/atomicfile"
	"github.com/muster/muster/manager/divergence"
	"github.com/muster/muster/manager/recovery"
	"github.com/muster/muster/raftstore"
)

func (c *Config) identityDir() string { return filepath.Join(c.StateDir, "identity") }
func (c *Config) raftDir() string     { return filepath.Join(c.StateDir, "raft") }
func (c *Config) workerDir() string   { return filepath.Join(c.StateDir, "worker") }
func (c *Config) sampleDir() string   { return filepath.Join(c.StateDir, "samples") }

// raft returns the configuration for this node's replica of the store, without the transport.
func (c *Config) raft(nodeID string) raftstore.Config {
	r := c.Raft
	r.ID, r.Dir, r.Memory, r.Log = nodeID, c.raftDir(), c.Memory, c.Log.With("part", "raft")
	r.Keys = &c.keys.Keys
	if c.Memory != nil {
		r.Dir = ""
	}
	return r
}

// unfinishedFile returns the path of a marker file. The marker is created before a new member has any
// state, and removed once the member's settings are saved. During a join, it contains the manager's address.
func (c *Config) unfinishedFile() string { return filepath.Join(c.StateDir, "unfinished") }

// unfinished reports whether the previous daemon exited during a bootstrap, join or restore, and returns the content of
// the marker.
func (c *Config) unfinished() (manager string, ok bool) {
	marker, err := os.ReadFile(c.unfinishedFile())
	_, settingsErr := os.Stat(filepath.Join(c.StateDir, address.SettingsFile))
	return string(marker), err == nil && errors.Is(settingsErr, os.ErrNotExist)
}

func (c *Config) unmarkUnfinished() error { return os.RemoveAll(c.unfinishedFile()) }

// prepare creates a new member's data key and initial state.
func (c *Config) prepare(from origin) error {
	// With an older state format, create no data key, because the previous release must be able to read this disk.
	if feature.EncryptionAtRest.At(from.format) {
		if err := c.keys.Create(from.unlockKey); err != nil {
			return err
		}
	}
	if err := atomicfile.Write(c.unfinishedFile(), []byte(from.manager)); err != nil || from.restore == nil {
		return err
	}
	return from.restore()
}

// checkNoOrphanedState prevents wiping the state of a manager that has lost only its identity,
// because the state may be the only copy.
func (c *Config) checkNoOrphanedState() error {
	if _, err := os.Stat(c.unfinishedFile()); err == nil {
		return nil // the state is left over from an interrupted bootstrap, join or restore, so it may be wiped
	}
	settings := filepath.Join(c.StateDir, address.SettingsFile)
	for _, path := range []string{settings, c.raftDir()} {
		if _, err := os.Stat(path); err != nil {
			return nil //nolint:nilerr // the directory has no manager state
		}
	}
	return fmt.Errorf("%s is missing, but %s contains manager state: restore it, or remove %s to start again without that state: %w",
		c.identityDir(), c.raftDir(), settings, errdefs.ErrDataLoss)
}

// hasManagerState reports whether the disk may have a manager's state. Without a member, that state was copied in while
// the daemon ran, or its member failed to restart.
func (c *Config) hasManagerState() bool {
	_, err := os.Stat(c.raftDir())
	return !errors.Is(err, os.ErrNotExist)
}

// wipe removes all of a node's member state, starting with the credentials.
func (c *Config) wipe() error {
	store := c.raft("")
	return errors.Join(
		c.keys.Remove(),
		address.Remove(c.StateDir),
		store.Wipe(),
		os.RemoveAll(c.workerDir()),
		os.RemoveAll(c.sampleDir()),
		divergence.Unmark(c.StateDir),
		recovery.RemoveNotice(c.StateDir),
		c.unmarkUnfinished(),
	)
}
