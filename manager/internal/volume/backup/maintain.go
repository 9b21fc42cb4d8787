package backup

import (
	"cmp"
	"context"
	"slices"

	"golang.org/x/sync/semaphore"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/manager/internal/volume/repository"
	backuppb "github.com/muster/muster/proto/backup/v1"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/raftstore/state"
)

// A periodic check reads a sample of the data. A requested check reads everything, and so does the check of a damaged
// repository, because another sample could miss the damage.
const samplePercent, fullPercent = 10, 100

// maintenance is exclusive access to a repository.
type maintenance struct {
	*inventory
	set  *clusterpb.BackupSet // nil if there is no record
	repo *nodepb.Repository
	node *clusterpb.Node
}

// maintain calls f while it has a repository's lock. A restore from the repository cancels a cleanup.
func (s *Scheduler) maintain(ctx context.Context, slots *semaphore.Weighted, name string, f func(context.Context, maintenance) error) error {
	release, err := s.runner.Acquire(ctx, slots, name)
	if err != nil {
		return err
	}
	defer release()
	m := maintenance{inventory: takeInventory(s.cfg.Store.State())}
	if m.repo, err = repository.Of(m.st, destination(m.st), name); err != nil {
		return err
	}
	m.set, _ = state.BackupSet(m.st, name)
	m.node = cmp.Or(m.maintainer(name), s.self(m.st))
	ctx, stop := s.while(ctx, m.st, func(st *state.State) error {
		if slots == s.cleanups {
			return cmp.Or(checkUnread(st, name), checkUp(st, m.node))
		}
		return checkUp(st, m.node)
	})
	defer stop()
	if err := f(ctx, m); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

// check verifies a repository, and records and returns the result.
func (s *Scheduler) check(ctx context.Context, name string, percent uint32) (a *clusterpb.BackupAttempt, _ error) {
	err := s.maintain(ctx, s.checks, name, func(ctx context.Context, m maintenance) (err error) {
		a, err = s.checkLocked(ctx, m, percent)
		return err
	})
	return a, err
}

func (s *Scheduler) checkLocked(ctx context.Context, m maintenance, percent uint32) (*clusterpb.BackupAttempt, error) {
	if isDamaged(m.set) {
		percent = fullPercent
	}
	err := s.nodes.Call(m.node, func(node nodepb.RepositoryServiceClient) error {
		_, err := node.CheckRepository(ctx, &nodepb.CheckRepositoryRequest{Repository: m.repo, ReadPercent: percent})
		return err
	})
	a := attemptOn(m.node, checkResult(m.set, err))
	if m.set.GetCheck().GetFailures() == 0 && !hasBackups(m.set) { // the repository need not exist
		return a, nil
	}
	return a, s.update(ctx, m.st, m.set.GetName(), func(set *clusterpb.BackupSet) { set.Check = withAttempt(set.GetCheck(), a) })
}

// cleanUp encrypts a repository's password to the current recipients, deletes expired backups, and records the result.
func (s *Scheduler) cleanUp(ctx context.Context, name string) error {
	return s.maintain(ctx, s.cleanups, name, func(ctx context.Context, m maintenance) (err error) {
		if !m.needsCleanup(m.set) {
			return nil
		}
		if m.set.GetRecipientsDigest() != recipientsDigest(m.st) {
			_, err = s.storePassword(ctx, m.st, name)
		}
		if err == nil && m.set.GetCleanupDue() {
			err = s.expire(ctx, m)
		}
		return s.update(ctx, m.st, name, func(set *clusterpb.BackupSet) {
			set.Cleanup = withAttempt(set.GetCleanup(), attemptOn(m.node, err))
			if err == nil {
				changedMeanwhile := !slices.EqualFunc(set.GetSeries(), m.set.GetSeries(), sameRetention)
				set.CleanupDue = set.GetCleanupDue() && changedMeanwhile
				set.ReplacedIds, set.RecipientsDigest = nil, recipientsDigest(m.st)
			}
		})
	})
}

func (s *Scheduler) expire(ctx context.Context, m maintenance) error {
	list, unreadable, err := s.listWithUnreadable(ctx, s.self(m.st), m.repo)
	if err != nil {
		return err
	}
	if damage := m.checkReadable(unreadable); damage != nil {
		err := s.recordDrops(ctx, m.inventory, m.set.GetName(), list)
		return cmp.Or(err, damage)
	}
	var ids []string
	if m.set.GetName() != state.ImageBackups {
		ids, err = s.expiredVolumes(ctx, m, list)
	} else if policy.ClusterRetention(destination(m.st)) != nil {
		var files []*backuppb.File
		files, err = s.cfg.Cluster.List(ctx)
		ids = expiredImages(m.st, list, files)
	}
	if err != nil || len(ids) == 0 && m.set.GetCleanup().GetFailures() == 0 { // a failed prune may have left data behind
		return err
	}
	if err := s.checkPeersReadable(ctx, m, list, ids); err != nil {
		return err
	}
	return s.prune(ctx, m, list, ids)
}

// prune deletes backups. Their records go first, so that the state never claims a backup that is gone.
func (s *Scheduler) prune(ctx context.Context, m maintenance, list []*nodepb.RepositoryBackup, ids []string) error {
	err := s.update(ctx, m.st, m.set.GetName(), func(set *clusterpb.BackupSet) {
		for _, b := range list {
			if slices.Contains(ids, b.GetId()) {
				delete(set.GetImages(), b.GetImageDigest())
			}
		}
		for _, series := range set.GetSeries() {
			if last := series.GetStatus().GetLastSuccess(); last != nil && slices.Contains(ids, last.GetName()) {
				series.Status = nil
			}
		}
	})
	if err != nil {
		return err
	}
	err = s.nodes.Call(m.node, func(node nodepb.RepositoryServiceClient) error {
		_, err := node.PruneRepository(ctx, &nodepb.PruneRepositoryRequest{Repository: m.repo, BackupIds: ids})
		return err
	})
	return call.WithReason(asPrecondition(err), call.ReasonOf(err))
}

// list returns the backups that a node can read.
func (s *Scheduler) list(ctx context.Context, n *clusterpb.Node, repo *nodepb.Repository) ([]*nodepb.RepositoryBackup, error) {
	list, _, err := s.listWithUnreadable(ctx, n, repo)
	return list, err
}

// asPrecondition replaces the kind of a node's error, because clients would take Unavailable for an election.
func asPrecondition(err error) error {
	if err == nil {
		return nil
	}
	return errtext.Preconditionf("%s", errtext.Brief(err))
}
