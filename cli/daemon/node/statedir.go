package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/daemon/address"
	"github.com/muster/muster/internal/atomicfile"
	"github.com/muster/muster/manager/divergence"
	"github.com/muster/muster/manager/recovery"
	"github.com/muster/muster/proto/format"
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

// unfinishedFile is there from before a new member has any state until it has its credentials.
func (c *Config) unfinishedFile() string { return filepath.Join(c.StateDir, "unfinished") }

func (c *Config) unmarkUnfinished() error { return os.RemoveAll(c.unfinishedFile()) }

// prepare gives a new member its data key, and the state that it starts with.
func (c *Config) prepare(from origin) error {
	if from.format >= format.Second { // before that, the previous version must read this disk
		if err := c.keys.Create(from.unlockKey); err != nil {
			return err
		}
	}
	if err := atomicfile.Write(c.unfinishedFile(), nil); err != nil || from.restore == nil {
		return err
	}
	return from.restore()
}

// mustHaveLostNothing refuses to wipe the state of a manager whose identity
// alone is gone: it may be the only copy.
func (c *Config) mustHaveLostNothing() error {
	if _, err := os.Stat(c.unfinishedFile()); err == nil {
		return nil // it never had one
	}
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
		recovery.RemoveNotice(c.StateDir),
		c.unmarkUnfinished(),
	)
}
