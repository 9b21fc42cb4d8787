package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/daemon/address"
	"github.com/muster/muster/manager/divergence"
	"github.com/muster/muster/raftstore"
)

func (c *Config) identityDir() string { return filepath.Join(c.StateDir, "identity") }
func (c *Config) raftDir() string     { return filepath.Join(c.StateDir, "raft") }
func (c *Config) workerDir() string   { return filepath.Join(c.StateDir, "worker") }

// raft is how this node's member of the replicated store is set up, but for
// its way to the others.
func (c *Config) raft(nodeID string) raftstore.Config {
	r := c.Raft
	r.ID, r.Dir, r.Memory, r.Log = nodeID, c.raftDir(), c.Memory, c.Log.With("part", "raft")
	r.Keys = &c.keys.Keys
	if c.Memory != nil {
		r.Dir = ""
	}
	return r
}

// mustHaveLostNothing refuses to wipe the state of a manager whose identity
// alone is gone: it may be the only copy.
func (c *Config) mustHaveLostNothing() error {
	settings := filepath.Join(c.StateDir, address.SettingsFile)
	for _, path := range []string{settings, c.raftDir()} {
		if _, err := os.Stat(path); err != nil {
			return nil //nolint:nilerr // no manager was here
		}
	}
	return fmt.Errorf("%s is missing, but %s holds the state of a manager: restore it, or remove %s to start again without that state: %w",
		c.identityDir(), c.raftDir(), settings, errdefs.ErrDataLoss)
}

// wipe removes all that a node has as a member. The credentials go first.
func (c *Config) wipe() error {
	store := c.raft("")
	return errors.Join(
		c.keys.Remove(),
		address.Remove(c.StateDir),
		store.Wipe(),
		os.RemoveAll(c.workerDir()),
		divergence.Unmark(c.StateDir),
	)
}
