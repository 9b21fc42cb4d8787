package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/retention"
	"github.com/muster/muster/manager/api/once"
	volumeapi "github.com/muster/muster/manager/api/volume"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	nodepb "github.com/muster/muster/proto/node/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// StartRestore selects the backup and the node, and records the restore.
func (s *Restorer) StartRestore(ctx context.Context, r *controlpb.StartRestoreRequest) (*controlpb.StartRestoreResponse, error) {
	var losses, notes []string
	var candidates choice
	restoreID := id.New()
	load := sync.OnceValues(func() (catalog, error) { return s.inspectedCatalog(ctx, s.cfg.Store.State(), r) })
	decide := func(st *state.State) (change *raftpb.Change, err error) {
		if err := checkRequest(st, r); err != nil {
			return nil, err
		}
		c, err := load()
		if err != nil {
			return nil, err
		}
		change, losses, err = planRequest(st, r, c, restoreID, time.Now())
		notes = slices.Concat(c.otherCopies(st, r), c.omittedPeers(r.GetName()), c.torn(r.GetName()), c.failedTest(r.GetName()))
		leases, errLeases := s.leaseWarnings(ctx, st, change)
		notes = slices.Concat(notes, leases, c.mismatchNotes(st, r), c.targetNotes(st, r))
		if r.GetBackup() == "" {
			candidates = c.choice(st, r.GetName(), time.Now())
		}
		if candidates != nil && len(r.GetTargets()) == 0 {
			notes = append(notes, candidates.describe(r))
		}
		if len(losses) > 0 || r.GetDryRun() && len(r.GetTargets()) > 0 {
			losses = append(losses, notes...)
		}
		return change, cmp.Or(err, errLeases)
	}
	confirmed := func(context.Context, *state.State, *raftpb.Change) error {
		if len(losses) > 0 && !r.GetForce() {
			return errtext.Preconditionf("if the backup is restored, %s: add --force to continue, or restore under a new name with --to", strings.Join(losses, "; "))
		}
		if candidates != nil {
			return errtext.Preconditionf("%s", candidates.describe(r))
		}
		return nil
	}
	answer := func(st *state.State, _ string) (*controlpb.StartRestoreResponse, error) {
		resp := &controlpb.StartRestoreResponse{Losses: notes}
		if r.GetDryRun() {
			resp.Losses, resp.Candidates = losses, candidates
		}
		for _, v := range operationOf(st, targetName(r, r.GetName())) {
			resp.Volumes = append(resp.Volumes, s.view(st, v.GetId(), v.GetRestore()))
		}
		return resp, nil
	}
	if !r.GetDryRun() {
		return once.Write[*controlpb.StartRestoreResponse]{Decide: decide, Before: confirmed, Answer: answer}.Do(ctx, s.cfg.Store)
	}
	after, err := once.DryRun(ctx, s.cfg.Store.State(), decide)
	if err != nil {
		return nil, err
	}
	return answer(after, "")
}

// operationOf returns the volumes that share the last restore of a volume and its phase, or nil.
func operationOf(st *state.State, name string) (op operation) {
	named, _ := st.Volume(name)
	for v := range st.Volumes() {
		if r := v.GetRestore(); r != nil && r.GetId() == named.GetRestore().GetId() && r.GetPhase() == named.GetRestore().GetPhase() {
			op = append(op, v)
		}
	}
	return op
}

// catalogFor lists the backups that a request may mean, and those of the volumes that were captured with them.
func (s *Restorer) catalogFor(ctx context.Context, st *state.State, r *controlpb.StartRestoreRequest) (catalog, error) {
	name := r.GetName()
	l, err := s.listFor(ctx, st, r, name)
	if err != nil {
		return nil, err
	}
	if isInPlace(r) {
		l.peers = existingMembers(st, l.backups)
	}
	if r.GetBackup() != "" {
		l.backups = slices.Concat(l.others, l.backups)
	}
	l.backups = slices.DeleteFunc(l.backups, func(b *nodepb.RepositoryBackup) bool { return !retention.Matches(b, r.GetBackup()) })
	switch listed := fmt.Sprintf(`"muster volume backups ls %s" lists them`, name); {
	case r.GetBackup() == "":
	case len(l.backups) == 0:
		return nil, fmt.Errorf("%s is not among the backups of volume %s: %s: %w", text.Quote(r.GetBackup()), name, listed, errdefs.ErrNotFound)
	case len(l.backups) > 1 && !retention.AreAttempts(l.backups, r.GetBackup()):
		return nil, fmt.Errorf("%s matches %d backups of volume %s: %s: %w", text.Quote(r.GetBackup()), len(l.backups), name, listed, errdefs.ErrInvalidArgument)
	}
	c := catalog{name: l}
	if r.GetNewName() != "" {
		return c, nil
	}
	for _, b := range l.backups {
		for _, member := range b.GetGroup() {
			if _, listed := c[member]; listed || !includes(st, r, member) {
				continue
			}
			if c[member], err = s.listFor(ctx, st, r, member); err != nil {
				return nil, err
			}
		}
	}
	return c, nil
}

// includes reports whether a request restores another volume of its capture. A restore in place omits a removed volume,
// unless the requested volume was removed too.
func includes(st *state.State, r *controlpb.StartRestoreRequest, member string) bool {
	if !isInPlace(r) {
		return r.GetTargets()[member] != ""
	}
	return volumeapi.Named(st, member) != nil || volumeapi.Named(st, r.GetName()) == nil
}

// existingMembers returns the names in the groups of backups, without those of removed volumes.
func existingMembers(st *state.State, backups []*nodepb.RepositoryBackup) (names []string) {
	for _, b := range backups {
		names = append(names, b.GetGroup()...)
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return volumeapi.Named(st, name) == nil })
}

// CancelRestore ends a restore without changing its volumes.
func (s *Restorer) CancelRestore(ctx context.Context, r *controlpb.CancelRestoreRequest) (*controlpb.CancelRestoreResponse, error) {
	_, err := once.Write[string]{
		Decide: func(st *state.State) (*raftpb.Change, error) {
			switch v := volumeapi.Named(st, r.GetName()); {
			case v == nil:
				return nil, fmt.Errorf("no volume %s: %w", text.Quote(r.GetName()), errdefs.ErrNotFound)
			case v.GetRestore().GetPhase() == volume.RestoreInstalling:
				return nil, errtext.Preconditionf("node %s is already installing the data of volume %s: wait, or remove that node if it is lost",
					state.NodeName(st, v.GetRestore().GetNodeId()), v.GetId())
			case !volume.Restoring(v) && v.GetRestore().GetPhase() != volume.RestoreFailed:
				return nil, errtext.Preconditionf("volume %s is not being restored", v.GetId())
			}
			return operationOf(st, r.GetName()).enter(volume.RestoreCanceled, ""), nil
		},
		Answer: once.ID,
	}.Do(ctx, s.cfg.Store)
	if err != nil {
		return nil, err
	}
	return &controlpb.CancelRestoreResponse{}, nil
}

// ListRestores returns the last restore of each volume, and the restore of the images.
func (s *Restorer) ListRestores(context.Context, *controlpb.ListRestoresRequest) (*controlpb.ListRestoresResponse, error) {
	st, resp := s.cfg.Store.State(), &controlpb.ListRestoresResponse{}
	for v := range st.Volumes() {
		if v.GetRestore() != nil {
			resp.Volumes = append(resp.Volumes, s.view(st, v.GetId(), v.GetRestore()))
		}
	}
	if d := st.Secrets().GetDataRestore(); len(d.GetImages()) > 0 {
		resp.Images = s.view(st, state.ImageBackups, &clusterpb.VolumeRestore{
			Phase: volume.RestoreDownloading, NodeId: s.cfg.Store.ID(), Automatic: true, Err: d.GetImagesErr(),
		})
	}
	return resp, nil
}
