package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/retention"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/internal/volume/repository"
	"github.com/muster/muster/proto/access"
	backuppb "github.com/muster/muster/proto/backup/v1"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// CreateVolumeBackup backs up every current copy of a volume.
func (s *Scheduler) CreateVolumeBackup(r *backuppb.CreateVolumeBackupRequest, out backuppb.VolumeBackupService_CreateVolumeBackupServer) error {
	inv := takeInventory(s.cfg.Store.State(), r.GetName())
	if err := repository.Check(inv.st, destination(inv.st)); err != nil {
		return err
	}
	sources := inv.sources[r.GetName()]
	if len(sources) == 0 {
		return cmp.Or(checkNotRestoring(inv.st, r.GetName()), errNoSource(inv.st, r.GetName()))
	}
	if err := s.checkContainerGroups(out.Context(), inv, sources); err != nil {
		return err
	}
	if err := s.checkName(out.Context(), inv, sources, r.GetBackupName()); err != nil {
		return err
	}
	return s.serve(out.Context(), inv, sources, occasion{manual: true, name: r.GetBackupName()}, func(u *backuppb.TransferUpdate) error {
		return out.Send(&backuppb.CreateVolumeBackupResponse{Update: u})
	})
}

// checkName rejects a backup name that is invalid, or that a volume of the group already has.
func (s *Scheduler) checkName(ctx context.Context, inv *inventory, sources []*source, name string) error {
	if name == "" {
		return nil
	}
	if err := cmp.Or(retention.ValidateName(name), feature.BackupRetention.Require(inv.st.Cluster(), "a named backup")); err != nil {
		return err
	}
	for _, m := range sources {
		if m.name == state.ImageBackups {
			return errtext.Invalidf("the backups of images cannot be named")
		}
		for _, member := range m.group {
			list, err := s.listVolume(ctx, inv.st, member)
			if err != nil {
				return err
			}
			if slices.ContainsFunc(list, func(b *nodepb.RepositoryBackup) bool { return b.GetName() == name }) {
				return fmt.Errorf(`volume %s already has a backup %s: choose another name, or run "muster volume backups rm %[1]s %[2]s": %w`, member, name, errdefs.ErrAlreadyExists)
			}
		}
	}
	return nil
}

// checkContainerGroups requires an admin if a standalone container adds volumes to a backup. The backup counts toward
// their retention, and the request was authorized only for the groups that the state has.
func (s *Scheduler) checkContainerGroups(ctx context.Context, inv *inventory, sources []*source) error {
	credential := call.From(ctx).CredentialID
	user := state.UsersOf(inv.st).Owner(credential)
	if credential == "" || access.IsAdmin(user) {
		return nil
	}
	for _, m := range sources {
		names, err := s.groupOf(ctx, inv, m)
		if err != nil {
			return errtext.Preconditionf("%s", errtext.Brief(err))
		}
		if len(names) > len(m.group) {
			return access.CheckAdmin(user, "backing up "+m.name+" with the other volumes of a standalone container")
		}
	}
	return nil
}

func errNoSource(st *state.State, name string) error {
	switch v := volumeapi.Named(st, name); {
	case name == state.ImageBackups:
		return errtext.Preconditionf("no image is to be backed up: that needs a built or loaded image in a service, and scheduled backups of volumes")
	case v == nil || v.GetRemoved():
		return fmt.Errorf("no volume %s: %w", text.Quote(name), errdefs.ErrNotFound)
	case volume.IsExternal(v.GetSpec()):
		return errtext.Preconditionf("volume %s only mounts %s: back up the data there", name, v.GetSpec().GetOptions()["device"])
	case len(state.VolumeCopies(st, name)) > 0:
		return errtext.Preconditionf(`the current copy of volume %s is missing or ambiguous: see "muster volume inspect %[1]s"`, name)
	}
	return errtext.Preconditionf("nothing has written to volume %s yet: there is nothing to back up", name)
}

// RunVolumeBackups backs up all sources that have a schedule.
func (s *Scheduler) RunVolumeBackups(r *backuppb.RunVolumeBackupsRequest, out backuppb.VolumeBackupService_RunVolumeBackupsServer) error {
	dueOnly := r.GetDueOnly()
	if dueOnly { // the user has just set the destination, and accepts its content
		found, err := s.forgetVanished(out.Context())
		if err != nil {
			return err
		}
		dueOnly = !found // a scheduled attempt that is already running may still record the loss as its failure
	}
	inv := takeInventory(s.cfg.Store.State())
	send := func(u *backuppb.TransferUpdate) error { return out.Send(&backuppb.RunVolumeBackupsResponse{Update: u}) }
	for _, name := range slices.Sorted(maps.Keys(inv.policies)) {
		if inv.policies[name].GetBackupSchedule() != "" && len(inv.sources[name]) == 0 && len(state.VolumeCopies(inv.st, name)) > 0 {
			if err := send(failure(name, errNoSource(inv.st, name)).TransferUpdate); err != nil {
				return err
			}
		}
	}
	return s.serve(out.Context(), inv, inv.scheduled(), occasion{dueOnly: dueOnly, manual: !r.GetDueOnly()}, send)
}

// serve backs up sources, and sends the results. The progress includes scheduled jobs that the request waits for.
func (s *Scheduler) serve(ctx context.Context, inv *inventory, sources []*source, why occasion, send func(*backuppb.TransferUpdate) error) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	byNode, watched := make(map[string][]*source), make(map[string]bool)
	for _, m := range sources {
		byNode[m.node.GetId()] = append(byNode[m.node.GetId()], m)
		for _, name := range m.group {
			watched[name] = true
		}
	}
	results := make(chan *backuppb.TransferUpdate)
	var nodes sync.WaitGroup
	for _, list := range byNode {
		nodes.Go(func() { s.backUpEach(ctx, inv, list, why, results) })
	}
	go func() {
		nodes.Wait()
		close(results)
	}()
	for {
		select {
		case u, more := <-results:
			if !more {
				return cmp.Or(err, ctx.Err())
			}
			err = cmp.Or(err, send(u))
		case <-time.After(pollPeriod):
			for name := range watched {
				if p := s.nodes.Progress(name); p != nil {
					err = cmp.Or(err, send(&backuppb.TransferUpdate{Progress: p, Image: name == state.ImageBackups}))
				}
			}
		}
		if err != nil {
			cancel()
		}
	}
}

// backUpEach backs up each group among the sources of one node once.
func (s *Scheduler) backUpEach(ctx context.Context, inv *inventory, sources []*source, why occasion, results chan<- *backuppb.TransferUpdate) {
	done := make(map[string]bool)
	for _, m := range sources {
		if done[m.name] {
			continue
		}
		// A request does not wait for the backoff: the user may just have corrected the cause.
		this := why
		this.dueOnly = why.dueOnly && m.series(inv.st).GetStatus().GetFailures() == 0
		updates, err := s.backUp(ctx, inv, m, this)
		if err != nil {
			updates = []result{failure(m.name, err)}
		} else if len(updates) == 0 {
			updates = inv.recordedResults(m, m.series(s.cfg.Store.State()).GetStatus())
		}
		for _, u := range updates {
			done[u.GetResult().GetName()] = true
			if !failed(u) && !u.GetImage() {
				u.Drop = s.dropAfter(ctx, inv, m.node.GetId(), u.GetResult())
			}
			results <- u.TransferUpdate
		}
	}
}

// recordedResults describes the last attempt to back up a source.
func (inv *inventory) recordedResults(m *source, status *clusterpb.BackupStatus) (updates []result) {
	switch {
	case status.GetFailures() > 0:
		return append(updates, failure(m.name, errors.New(status.GetLastFailure().GetErr())))
	case status.GetLastSuccess() == nil:
		return append(updates, failure(m.name, errors.New("the volume or its schedule was changed meanwhile")))
	case m.name != state.ImageBackups:
		return append(updates, result{TransferUpdate: &backuppb.TransferUpdate{Result: &nodepb.RepositoryResult{Name: m.name, Backup: backupOf(status.GetLastSuccess())}}})
	}
	for _, i := range inv.images {
		b := &nodepb.RepositoryBackup{ImageDigest: i.GetDigest(), SizeBytes: i.GetSizeBytes()}
		updates = append(updates, result{TransferUpdate: &backuppb.TransferUpdate{Image: true, Result: &nodepb.RepositoryResult{Name: i.GetName(), Backup: b}}})
	}
	return updates
}

func backupOf(a *clusterpb.BackupAttempt) *nodepb.RepositoryBackup {
	return &nodepb.RepositoryBackup{Id: a.GetName(), At: a.GetAt(), Hostname: a.GetHostname(), SizeBytes: a.GetSizeBytes(), Files: a.GetFiles()}
}
