package restore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/lineage"
	"github.com/muster/muster/internal/volume/mark"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/volume/policy/snapshothook"
	"github.com/muster/muster/internal/volume/rank"
	"github.com/muster/muster/internal/volume/restic"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/internal/volume/repository"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// repositoryOf returns the repository of a volume, or of the images, at the origin of the cluster's backup or at the
// schedule's destination.
func repositoryOf(st *state.State, name string, fromOrigin bool) (*nodepb.Repository, error) {
	if !fromOrigin {
		return repository.ToRead(st, name)
	}
	return repository.AtOrigin(st, name)
}

// needsOrigin reports whether a volume has yet to get its data after the restore of the cluster.
func needsOrigin(v *clusterpb.Volume) bool {
	r := v.GetRestore()
	return (r.GetAutomatic() || r.GetFromOrigin()) && (volume.Restoring(v) || r.GetPhase() == volume.RestoreFailed)
}

// listing has the backups of one repository, in the order of [preferCurrent].
type listing struct {
	// directory is set only for the volume of a request without an ID.
	directory

	backups    []*nodepb.RepositoryBackup
	fromOrigin bool
	// others are the backups of other copies of the cluster, which only an ID selects.
	others []*nodepb.RepositoryBackup
	// lines has backups and others as they were before a request narrowed them.
	lines []*nodepb.RepositoryBackup
	// unreadable is the ID of a damaged backup of unknown age, if there is one.
	unreadable string
	// peers are the existing volumes that any backup was captured with. Only a restore in place sets them.
	peers []string
	// foreign is set for the repository of another cluster.
	foreign *controlpb.ForeignBackups_Volume
}

// withLines returns the listing with its current backups as its lines.
func (l listing) withLines() listing {
	l.lines = slices.Concat(l.backups, l.others)
	return l
}

// list reads a repository on a node. Data that the restore of the cluster has left behind is read from the origin, unless
// the origin has no backup of it.
func (s *Restorer) list(ctx context.Context, st *state.State, nodeID, name string) (listing, error) {
	n, _ := st.Node(nodeID)
	return readListing(ctx, st, name, func(ctx context.Context, r *nodepb.Repository) ([]*nodepb.RepositoryBackup, error) {
		list, err := s.nodes.List(ctx, n, r)
		if self, _ := st.Node(s.cfg.Store.ID()); err == nil && self != n { // a node of an earlier release lists no marks
			marked, _ := s.nodes.List(ctx, self, r) // the leader may lack the node's mount
			var marks []*nodepb.BackupMark
			for _, b := range marked {
				marks = append(marks, b.GetMarks()...)
			}
			mark.Attach(list, marks)
		}
		return list, err
	})
}

// lister returns the backups in a repository.
type lister func(context.Context, *nodepb.Repository) ([]*nodepb.RepositoryBackup, error)

func readListing(ctx context.Context, st *state.State, name string, list lister) (listing, error) {
	places := []bool{false}
	if v, _ := st.Volume(name); st.Secrets().GetDataRestore().GetOrigin() != nil && (name == state.ImageBackups || needsOrigin(v)) {
		places = []bool{true, false}
	}
	var errs []error
	for _, fromOrigin := range places {
		resp := new(nodepb.ListRepositoryResponse)
		r, err := repositoryOf(st, name, fromOrigin)
		if err == nil {
			resp.Backups, err = list(ctx, r)
		}
		if len(resp.GetBackups()) > 0 {
			text.CleanMessage(resp)
			mark.Attach(resp.GetBackups(), repository.Marks(st)[name])
			set, _ := state.BackupSet(st, name)
			l := listing{fromOrigin: fromOrigin}
			if first := resp.GetBackups()[0]; restic.Unreadable(first) {
				l.unreadable = first.GetId()
			}
			l.backups, l.others = byLine(st.Cluster().GetRecovery(), slices.DeleteFunc(resp.GetBackups(), restic.Unreadable), set, state.VolumeCopies(st, name))
			return l.withLines(), nil
		}
		errs = append(errs, err)
	}
	slices.Reverse(errs) // a user can repair only the schedule
	return listing{}, cmp.Or(errs...)
}

// byLine separates the backups of other copies of the cluster, and orders the rest by preference. Once the cluster has
// backed up the current copy, no other series can be newer than the state.
func byLine(r *clusterpb.Recovery, all []*nodepb.RepositoryBackup, set *clusterpb.BackupSet, copies []*clusterpb.VolumeCopy) (backups, others []*nodepb.RepositoryBackup) {
	current := make(map[string]bool)
	for _, c := range copies {
		if series := state.BackupSeriesOf(set, c); series != nil {
			current[series.GetId()] = true
		}
	}
	origins := lineage.Origins(r, set, current, all)
	var preferred []*nodepb.RepositoryBackup
	for _, b := range all {
		switch {
		case origins[b.GetId()] == lineage.Other:
			others = append(others, b)
		case len(copies) == 1 && current[b.GetSeries()] && lineage.Continued(state.BackupSeriesOf(set, copies[0]), r):
			preferred = append(preferred, b)
		default:
			backups = append(backups, b)
		}
	}
	return preferCurrent(append(backups, preferred...), set, copies), others
}

// preferCurrent reorders a list that ends with the newest backup. If that backup is the last recorded one of a copy that
// was given up, the current copy's backups move to the end. An unrecorded backup stays: it may be newer than the state.
func preferCurrent(backups []*nodepb.RepositoryBackup, set *clusterpb.BackupSet, copies []*clusterpb.VolumeCopy) []*nodepb.RepositoryBackup {
	hasNewest := func(series *clusterpb.BackupSeries) bool {
		return series.GetStatus().GetLastSuccess().GetName() == backups[len(backups)-1].GetId()
	}
	if len(backups) == 0 || len(copies) != 1 || !slices.ContainsFunc(set.GetSeries(), hasNewest) {
		return backups
	}
	var former, current []*nodepb.RepositoryBackup
	for _, b := range backups {
		if b.GetSeries() == state.BackupSeriesOf(set, copies[0]).GetId() {
			current = append(current, b)
		} else {
			former = append(former, b)
		}
	}
	return append(former, current...)
}

// catalog has the listings of the volumes that may be restored together, by name.
type catalog map[string]listing

// checkReadable returns an error if damage hides which backup is the newest.
func (c catalog) checkReadable() error {
	for _, name := range slices.Sorted(maps.Keys(c)) {
		if damaged := c[name].unreadable; damaged != "" {
			return errtext.Preconditionf(`backup %.8s of volume %s is damaged, and may be the newest: `+
				`select one from "muster volume backups ls %[2]s", and run "muster backup restore %[2]s BACKUP"`, damaged, name)
		}
	}
	return nil
}

// newest returns the newest complete capture that includes a volume.
func (c catalog) newest(name string) (map[string]*nodepb.RepositoryBackup, error) {
	switch set, lacking := rank.NewestCapture(c.repositories(), name); {
	case set != nil:
		return set, nil
	case lacking != "":
		return nil, errtext.Preconditionf("volume %s was captured together with volume %s, which has no backup of that instant: --to restores %[1]s alone, under a new name", name, lacking)
	case len(c[name].others) > 0:
		return nil, errtext.Preconditionf(`only another copy of this cluster has backed up volume %s: to use its data, specify an ID from "muster volume backups ls %[1]s"`, name)
	}
	return nil, errdefs.ErrNotFound.WithMessage(fmt.Sprintf("volume %s has no backup", name))
}

// otherCopies returns a note if a volume has backups of several copies. After a volume was removed and created again,
// the newest backup is that of the new copy, which may be empty.
func (c catalog) otherCopies(st *state.State, r *controlpb.StartRestoreRequest) []string {
	name := r.GetName()
	backups := c[name].backups
	if len(backups) == 1 && slices.Contains(c[name].others, backups[0]) {
		return []string{"another copy of this cluster has stored this backup"}
	}
	hasSeveral := slices.ContainsFunc(backups, func(b *nodepb.RepositoryBackup) bool { return b.GetSeries() != backups[0].GetSeries() })
	if !hasSeveral || !selectsUnrestoredCopy(st, r) {
		return nil
	}
	return []string{fmt.Sprintf(`the backups of an earlier copy of volume %s are not used (to use one, specify its ID from "muster volume backups ls %[1]s")`, name)}
}

// selectsUnrestoredCopy reports whether a request is for the current copy of a volume, and no restore has filled that copy.
// A restore also starts a series, but continues the data. Only the record of an existing volume shows the difference.
func selectsUnrestoredCopy(st *state.State, r *controlpb.StartRestoreRequest) bool {
	v := volumeapi.Named(st, r.GetName())
	isRestored := v.GetRestore().GetPhase() == volume.RestoreDone && v.GetRestore().GetBackupId() != ""
	isCurrent := v != nil && r.GetForeign() == nil && r.GetBefore() == nil
	return isCurrent && !isRestored
}

// omittedPeers returns a note if a restore leaves out a volume that other captures include. Volumes are captured
// separately while no writer connects them, as after "compose down". The note omits the name, which may be outside the
// user's scope.
func (c catalog) omittedPeers(name string) []string {
	set, _ := c.newest(name)
	if !slices.ContainsFunc(c[name].peers, func(peer string) bool { return set[peer] == nil }) {
		return nil
	}
	return []string{fmt.Sprintf("a volume that other backups captured together with %s is not in this backup, and keeps its content (restore it too if they must match)", name)}
}

// torn returns a note if the writers kept running during the capture that a restore uses.
func (c catalog) torn(name string) []string {
	if set, _ := c.newest(name); set[name].GetConsistency() == snapshothook.Frozen {
		return nil
	}
	return []string{"this backup " + policy.NotFrozen}
}

// assign sets the backup of a restore.
func (l listing) assign(r *clusterpb.VolumeRestore, b *nodepb.RepositoryBackup) {
	r.BackupId, r.CapturedAt, r.DiskBytes, r.FromOrigin = b.GetId(), b.GetAt(), b.GetDiskBytes(), l.fromOrigin
}

// selectBackups returns the change that gives each volume of an automatic restore its backup.
func (op operation) selectBackups(st *state.State, c catalog, now time.Time) *raftpb.Change {
	if err := c.checkReadable(); err != nil {
		return op.fail(errtext.Brief(err))
	}
	selected := make(map[string]*nodepb.RepositoryBackup)
	for _, v := range op {
		name := v.GetId()
		set, err := c.newest(name)
		switch {
		case errdefs.IsNotFound(err) && state.VolumeBackupStatus(st, name).GetLastSuccess() != nil:
			return op.fail(fmt.Sprintf(`the backups of volume %s are not at the destination: set their location with "muster swarm backup schedule set"`, name))
		case err != nil:
			return operation{v}.enter(volume.RestoreFailed, errtext.Brief(err))
		case rank.Predates(set[name].GetAt().AsTime(), v, state.VolumeBackupStatus(st, name)):
			return operation{v}.enter(volume.RestoreFailed, "the backups are those of an earlier volume with that name")
		}
		if candidates := c.choice(st, name, now); candidates != nil {
			return op.requestChoice(name, set[name], candidates.describe(&controlpb.StartRestoreRequest{Name: name}))
		}
		selected[name] = set[name]
	}
	return op.update(func(name string, r *clusterpb.VolumeRestore) {
		c[name].assign(r, selected[name])
		r.Mismatch = c.storedMismatch(st, name, selected[name])
	})
}

// requestChoice makes an automatic restore wait until a user's request replaces the record of a volume.
func (op operation) requestChoice(name string, doubtful *nodepb.RepositoryBackup, question string) *raftpb.Change {
	return op.update(func(member string, r *clusterpb.VolumeRestore) {
		r.Phase, r.Err = volume.RestorePending, question
		if member == name {
			r.CapturedAt = doubtful.GetAt()
		}
	})
}

// awaitsChoice reports whether a pending restore has requested a choice.
func (op operation) awaitsChoice() bool {
	return slices.ContainsFunc(op, func(v *clusterpb.Volume) bool {
		return v.GetRestore().GetBackupId() == "" && v.GetRestore().GetCapturedAt() != nil
	})
}
