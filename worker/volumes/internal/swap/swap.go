// Package swap replaces the content of volumes. A move, a failover, an import and every restore take the same steps:
// build a draft under a hidden name, check the volume's users, and rename all drafts of a group into place, or none.
package swap

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/volume"
)

// draftPrefix starts the name of every draft.
const draftPrefix = ".new-"

// Dir is a directory with a subdirectory for each volume. It is safe for concurrent use.
type Dir struct {
	path   string
	drafts string // the name prefix of this daemon's drafts

	mu        sync.Mutex // guards the journal
	recovered bool
}

// New returns the directory at a path. It is created on demand.
func New(path string) *Dir { return &Dir{path: path, drafts: draftPrefix + id.New()} }

// DraftPath returns an unused path for a draft.
func (d *Dir) DraftPath() string { return filepath.Join(d.path, d.drafts+id.New()) }

// IsLeftover reports whether an entry of the directory is an earlier daemon's draft that may be deleted. While the journal
// is damaged, a draft may be the missing half of a group.
func (d *Dir) IsLeftover(name string) bool {
	return strings.HasPrefix(name, draftPrefix) && !strings.HasPrefix(name, d.drafts) && d.Recover() == nil
}

// Request describes the operation that replaces volumes.
type Request struct {
	// Replace permits an existing volume.
	Replace bool
	// Local is true if the node's own user is the caller, instead of a manager.
	Local bool
	// MoveID is set for a move or a failover.
	MoveID string
	// RestoreID is set for a restore that the managers have recorded.
	RestoreID string
	// First and Last are renames that precede and follow those of the drafts, in the same atomic step.
	First, Last []Rename
}

// Target is the current state of a volume on the node.
type Target struct {
	Name string
	// Record is the managers' record, or nil.
	Record *clusterpb.Volume
	Exists bool
	// Unusable is set if the volume is not on the node's disk, or its spec is damaged.
	Unusable error
	// Containers are the names of the running standalone containers that mount the volume. A stopped container is no
	// obstacle, because it mounts the volume again when it starts.
	Containers []string
	// Task is true if a task has mounted the volume.
	Task bool
}

// Check returns an error if the request may not replace the target.
func (r Request) Check(t Target) error {
	reject := func(format string) error { return fmt.Errorf(format+": %w", t.Name, errdefs.ErrFailedPrecondition) }
	moving := volume.Transferring(t.Record.GetMove()) && t.Record.GetMove().GetId() != r.MoveID
	switch {
	case t.Record.GetRemoved(), moving, r.Local && volume.Restoring(t.Record): // a manager has checked newer records
		return reject("volume %s is being moved, restored or removed")
	case t.Exists && !r.Replace:
		return fmt.Errorf("the node already has a volume %s: %w", t.Name, errdefs.ErrAlreadyExists)
	case len(t.Containers) > 0:
		return fmt.Errorf("stop the container first, or restore to a new volume: %w", InUse(t.Name, t.Containers, r.Local))
	case t.Task && r.Local:
		return reject("a task is using volume %s: stop its service, or restore a snapshot on a manager, which restarts the task")
	case t.Task:
		return reject("a task is using volume %s")
	case r.MoveID != "": // a failover keeps the old copy, whatever its condition
		return nil
	}
	return t.Unusable
}

// InUse returns the error for a volume that standalone containers use. It names them only to the node's own users,
// because a manager may relay the error to a user who is not allowed to see them.
func InUse(name string, containers []string, local bool) error {
	users := "a standalone container"
	if local {
		users = "container " + strings.Join(containers, ", ")
	}
	return fmt.Errorf("volume %s is in use by %s: %w", name, users, errdefs.ErrFailedPrecondition)
}

// Install checks the volumes, and then renames their synced drafts into place: all of them or none. The draft of a
// replaced volume then has the old content. The caller keeps new users away from the volumes during the call.
func (d *Dir) Install(r Request, drafts map[string]string, inspect func(name string) Target) error {
	renames := r.First
	for name, draft := range drafts {
		if err := r.Check(inspect(name)); err != nil {
			return err
		}
		renames = append(renames, Rename{From: draft, To: filepath.Join(d.path, name)})
	}
	return d.RenameAll(append(renames, r.Last...))
}
