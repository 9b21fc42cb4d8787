package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/muster/muster/internal/volume/restic"
	"github.com/muster/muster/manager/internal/volume/repository"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

func isUnreadable(err error) bool { return call.ReasonOf(err) == call.ReasonBackupUnreadable }

// hasUnreadable reports whether the last check has found a damaged snapshot file, and no other damage.
func hasUnreadable(set *clusterpb.BackupSet) bool {
	return failedWith(set.GetCheck(), restic.ErrUnreadable)
}

// listWithUnreadable returns the backups that a node can read, and the IDs of the others.
func (s *Scheduler) listWithUnreadable(ctx context.Context, n *clusterpb.Node, repo *nodepb.Repository) (list []*nodepb.RepositoryBackup, unreadable []string, _ error) {
	all, err := s.nodes.List(ctx, n, repo)
	for _, b := range all {
		if restic.Unreadable(b) {
			unreadable = append(unreadable, b.GetId())
		} else {
			list = append(list, b)
		}
	}
	return list, unreadable, asPrecondition(err)
}

// unreadableIn returns the error for a repository's unreadable backups, or nil if there are none.
func unreadableIn(repo *nodepb.Repository, ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	location, _, _ := restic.Location(repo) // a node has listed the repository, so it is valid
	return fmt.Errorf("repository %s: %w", location, restic.UnreadableError(ids))
}

// checkReadable returns an error if the leader's listing or the last check has found an unreadable backup. The listing
// misses one that is in the leader's cache.
func (m maintenance) checkReadable(unreadable []string) error {
	if len(unreadable) == 0 && hasUnreadable(m.set) {
		return fmt.Errorf("%w, and the finding of the last check names it", restic.ErrUnreadable)
	}
	return unreadableIn(m.repo, unreadable)
}

// checkPeersReadable returns an error if a volume that was captured with an expired backup has an unreadable backup. That
// one may be held, and would then need the rest of its capture.
func (s *Scheduler) checkPeersReadable(ctx context.Context, m maintenance, list []*nodepb.RepositoryBackup, expired []string) error {
	var names []string
	for _, b := range list {
		if slices.Contains(expired, b.GetId()) {
			names = append(names, b.GetGroup()...)
		}
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if isPeer := name != m.set.GetName() && len(m.sources[name]) > 0; !isPeer {
			continue
		}
		repo, err := repository.Of(m.st, destination(m.st), name)
		if err != nil {
			return err
		}
		_, unreadable, err := s.listWithUnreadable(ctx, s.self(m.st), repo)
		if err := cmp.Or(err, unreadableIn(repo, unreadable)); err != nil {
			return fmt.Errorf("another volume of its group: %w", err)
		}
	}
	return nil
}
