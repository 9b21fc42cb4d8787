package restic

import (
	"context"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/call"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// maxNamedFiles limits the files in an error.
const maxNamedFiles = 3

// ErrUnreadable is wrapped by [UnreadableError]. After a call to another node, only its kind and reason remain.
var ErrUnreadable = call.WithReason(errdefs.ErrDataLoss.WithMessage("a snapshot file is damaged"), call.ReasonBackupUnreadable)

// Unreadable reports whether a listed backup is damaged so that only its ID is known.
func Unreadable(b *nodepb.RepositoryBackup) bool { return b.GetAt() == nil }

// UnreadableError names the files of unreadable backups, and the remedy. It returns nil if there is no ID.
func UnreadableError(ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	var files []string
	for _, id := range ids {
		files = append(files, snapshotsDir+id)
	}
	return fmt.Errorf("%w (%s): put back an intact copy, or delete the file to give up its backup", ErrUnreadable, text.List(files, maxNamedFiles))
}

// unloadable matches restic's error for one snapshot, with the start of its ID. There is no exit status for it.
var unloadable = lazyregexp.New(`failed to load snapshot ([0-9a-f]{8})`)

// unloadableID returns the start of the ID of the snapshot at which a command has failed, or "".
func unloadableID(err error) string {
	if err == nil || denial.MatchString(err.Error()) {
		return ""
	}
	if match := unloadable().FindStringSubmatch(err.Error()); match != nil {
		return match[1]
	}
	return ""
}

// splitIDs returns the IDs of the snapshots that restic can load, and of the others.
func splitIDs(all []snapshot) (readable, unreadable []string) {
	for _, s := range all {
		if s.unreadable {
			unreadable = append(unreadable, s.ID)
		} else {
			readable = append(readable, s.ID)
		}
	}
	return readable, unreadable
}

// backUp runs the backup command for b. restic's search for a parent fails at an unreadable snapshot, before anything is
// stored. The command is then repeated with the parent that restic would have selected among the others.
func (r *repository) backUp(ctx context.Context, c command, b *nodepb.RepositoryBackup) error {
	if err := r.runLocking(ctx, c); unloadableID(err) == "" {
		return err
	}
	readable, err := r.readableSnapshots(ctx)
	if err != nil {
		return err
	}
	candidates := slices.DeleteFunc(readable, func(s snapshot) bool {
		return s.Hostname != b.GetHostname() || s.Time.After(b.GetAt().AsTime())
	})
	parent := "--force" // no parent, so every file is read
	if len(candidates) > 0 {
		parent = "--parent=" + slices.MaxFunc(candidates, byTime).ID
	}
	c.args = slices.Insert(slices.Clone(c.args), 1, parent)
	return r.runLocking(ctx, c)
}

// narrowDamage returns an [UnreadableError] if unreadable snapshots are the only damage that a check has found, and
// otherwise the check's error. restic does not count those snapshots, but reports at least one error. The check is
// therefore repeated for the other snapshots. It reads all of their data or none, because another sample could miss the error.
func (r *repository) narrowDamage(ctx context.Context, readsData bool, damage error, result checkSummary) error {
	if hasOtherDamage := result.Errors != 1 || len(result.BrokenPacks) > 0; hasOtherDamage {
		return damage
	}
	all, err := r.snapshots(ctx)
	readable, unreadable := splitIDs(all)
	if err != nil || len(unreadable) == 0 {
		return damage
	}
	args := []string{"check"}
	if readsData {
		args = append(args, "--read-data")
	}
	if err := r.runLocking(ctx, command{args: slices.Concat(args, readable)}); err != nil {
		return damage
	}
	return UnreadableError(unreadable)
}
