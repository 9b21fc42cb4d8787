package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/volume/lineage"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/internal/volume/repository"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// presencePeriod is how often the leader confirms that the last backup of each volume still exists.
const presencePeriod = time.Hour

func origins(st *state.State, name string, list []*nodepb.RepositoryBackup) map[string]lineage.Origin {
	set, _ := state.BackupSet(st, name)
	return lineage.Origins(st.Cluster().GetRecovery(), set, currentSeries(st, set), list)
}

// ownOnly returns the IDs without the backups that another copy of the cluster may need. The error describes those.
func ownOnly(st *state.State, name string, list []*nodepb.RepositoryBackup, ids []string, now time.Time) (own []string, withheld error) {
	of, settledAt := origins(st, name, list), lineage.SettledAt(st.Cluster())
	shared := st.Cluster().GetBackups().GetSurvey().GetOtherFile() != "" || slices.Contains(slices.Collect(maps.Values(of)), lineage.Other)
	own = slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
		return of[id] == lineage.Other || of[id] == lineage.Inherited && (shared || now.Before(settledAt))
	})
	if len(own) == len(ids) {
		return own, nil
	}
	reason := "another copy of this cluster uses the destination"
	if !shared {
		reason = "they are older than this cluster's recovery, and the original cluster may still run (this rule ends on " + settledAt.Format(time.DateOnly) + ")"
	}
	return own, errtext.Preconditionf(`kept %d of the backups of %s, because %s: to delete them, specify their IDs from "muster volume backups ls %s"`,
		len(ids)-len(own), label(name), reason, name)
}

// watchPresence looks for missing backups until the term ends.
func (s *Scheduler) watchPresence(term context.Context) {
	for wait.Sleep(term, presencePeriod) {
		inv := takeInventory(s.cfg.Store.State())
		for name := range inv.sources {
			s.confirmAll(term, inv, name)
		}
	}
}

// confirmListed looks for missing backups if a volume's list lacks one that the state records.
func (s *Scheduler) confirmListed(ctx context.Context, st *state.State, name string, list []*nodepb.RepositoryBackup) {
	set, _ := state.BackupSet(st, name)
	if slices.ContainsFunc(set.GetSeries(), func(series *clusterpb.BackupSeries) bool { return lacksLast(series, list) }) {
		s.confirmAll(ctx, takeInventory(st), name)
	}
}

func lacksLast(series *clusterpb.BackupSeries, list []*nodepb.RepositoryBackup) bool {
	id := series.GetStatus().GetLastSuccess().GetName()
	return id != "" && !slices.ContainsFunc(list, func(b *nodepb.RepositoryBackup) bool { return b.GetId() == id })
}

func (s *Scheduler) confirmAll(ctx context.Context, inv *inventory, name string) {
	for _, m := range inv.sources[name] {
		err := s.confirmLast(ctx, inv, m)
		if gone := err; errors.Is(gone, errVanished) {
			err = s.update(ctx, inv.st, name, func(set *clusterpb.BackupSet) { inv.recordBackup(set, m, attemptOn(m.node, gone)) })
		}
		if err != nil {
			s.cfg.Log.DebugContext(ctx, "cannot confirm that the last backup exists", "volume", name, "err", err)
		}
	}
}

// confirmLast records the loss of a source's last backup. It skips a repository whose failure is already a finding, and
// returns errVanished if the whole repository of a scheduled source is gone.
func (s *Scheduler) confirmLast(ctx context.Context, inv *inventory, m *source) error {
	set, _ := state.BackupSet(inv.st, m.name)
	series := m.series(inv.st)
	id := series.GetStatus().GetLastSuccess().GetName()
	failures := series.GetStatus().GetFailures() + set.GetCheck().GetFailures() + set.GetCleanup().GetFailures()
	if id == "" || failures > 0 || id == set.GetMissingId() || !lineage.Continued(series, inv.st.Cluster().GetRecovery()) {
		return nil
	}
	repo, err := repository.Of(inv.st, destination(inv.st), m.name)
	if err != nil {
		return err
	}
	if found, err := s.cfg.Cluster.Has(ctx, inv.st, repo.GetPath()+"/snapshots/"+id); err != nil || found || !lifecycle.Connected(m.node) {
		return err
	}
	// The volume's node may have a mount that the leader lacks.
	list, err := s.nodes.List(ctx, m.node, repo)
	if err != nil || !lacksLast(series, list) {
		return err
	}
	gone := s.checkPresent(ctx, inv.st, m)
	if gone != nil && (m.scheduled() || !errors.Is(gone, errVanished)) {
		return gone
	}
	return s.update(ctx, inv.st, m.name, func(set *clusterpb.BackupSet) {
		series := state.BackupSeriesOf(set, m.copy)
		if series.GetStatus().GetLastSuccess().GetName() != id { // a user or the retention has deleted it meanwhile
			return
		}
		set.MissingId, set.MissingIndex = id, s.cfg.Store.State().Index+1
		if gone == nil { // otherwise the record keeps a new repository from being created below a lost mount
			series.Status = nil
		}
	})
}

// missingFindings reports the lost backups that no user has acknowledged. A new schedule also acknowledges them.
func missingFindings(st *state.State) (found []*clusterpb.Finding) {
	b := st.Cluster().GetBackups()
	for set := range state.BackupSets(st) {
		if b != nil && set.GetMissingIndex() > max(b.GetVersion(), b.GetSurvey().GetAcknowledgedIndex()) {
			found = append(found, newFinding(set.GetName(), whypb.Cause_CAUSE_BACKUP_MISSING,
				fmt.Sprintf("backup %.8s of %s has disappeared from %s", set.GetMissingId(), label(set.GetName()), b.GetSpec().GetDestination())))
		}
	}
	return found
}
