package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/group"
	"github.com/muster/muster/manager/internal/volume/application"
	"github.com/muster/muster/manager/internal/volume/repository"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/raftstore/state"
)

// containersTimeout limits the query for the volumes that share a writer.
const containersTimeout = time.Minute

// occasion describes why a backup is taken.
type occasion struct {
	// dueOnly skips a backup that is no longer due once its turn has come.
	dueOnly bool
	// manual is true for an extra backup that a user has requested, which may have a name.
	manual bool
	name   string
}

// backUp backs up a source with its group, and records and returns the results.
func (s *Scheduler) backUp(ctx context.Context, planned *inventory, first *source, why occasion) ([]result, error) {
	if err := first.checkReady(s.cfg.Store.State()); err != nil {
		return nil, err
	}
	names, groupErr := s.groupOf(ctx, planned, first)
	release, err := s.runner.Acquire(ctx, s.transfers, append(slices.Clone(names), nodeKey(first.node.GetId()))...)
	if err != nil {
		return nil, err
	}
	defer release()
	inv, err := s.register(ctx, names...)
	if err != nil {
		return nil, err
	}
	members := inv.on(first.node.GetId(), names)
	if why.dueOnly && !slices.ContainsFunc(members, func(m *source) bool { return m.scheduled() && !inv.nextBackup(m).After(time.Now()) }) {
		return nil, nil
	}
	ctx, stop := s.while(ctx, planned.st, first.checkReady)
	defer stop()
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if first.name == state.ImageBackups {
		return s.backUpImages(ctx, inv, first, why.dueOnly)
	}
	for _, m := range members {
		_ = s.confirmLast(ctx, inv, m) // the backup fails for the same reasons
	}
	started, t := timestamppb.Now(), make(transfer)
	if err = groupErr; err == nil {
		err = s.sendVolumes(ctx, inv.st, first.node, members, why, t)
	}
	var updates []result
	for _, m := range members {
		u := t.outcome(m.name, err)
		if !failed(u) {
			if err := s.verify(ctx, inv, m, why.dueOnly); err != nil {
				u = failure(m.name, err)
			}
		}
		updates = append(updates, u)
	}
	return updates, s.recordVolumes(ctx, inv, members, updates, started)
}

// groupOf returns the names to capture with a source. The state may lack the node's containers, so the node reports its
// current writers. After an error, the result has only the source's own group.
func (s *Scheduler) groupOf(ctx context.Context, inv *inventory, first *source) ([]string, error) {
	others := make(group.Writers)
	for _, o := range inv.scheduled() {
		if o.node == first.node && !slices.Contains(first.group, o.name) && o.checkReady(inv.st) == nil {
			others[o.name] = o.group
		}
	}
	if len(others) == 0 {
		return first.group, nil
	}
	conn, err := s.cfg.Node(first.node.GetId(), first.node.GetDescription().GetControlAddr())
	if err != nil {
		return first.group, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, containersTimeout)
	defer cancel()
	r, err := standalonepb.NewStorageServiceClient(conn).GetLocalVolume(ctx, &standalonepb.GetLocalVolumeRequest{Name: first.name})
	if err != nil && !errdefs.IsNotFound(err) && !errdefs.IsNotImplemented(err) { // the backup itself reports those
		return first.group, fmt.Errorf("list the containers on node %s: %w", lifecycle.NodeName(first.node), err)
	}
	shared := slices.DeleteFunc(r.GetVolume().GetGroup(), func(name string) bool { return others[name] == nil })
	return group.Of(others, append(shared, first.group...)...), nil
}

// open returns a source's repository, once the destination has a cluster backup that knows it, and its password.
func (s *Scheduler) open(ctx context.Context, st *state.State, m *source) (*nodepb.Repository, error) {
	if err := s.checkPresent(ctx, st, m); err != nil {
		return nil, err
	}
	if rotated := st.Secrets().GetBackupKeyIndex(); rotated > 0 || m.series(st).GetStatus().GetLastSuccess() == nil {
		if err := s.cfg.Cluster.Cover(ctx, max(rotated, m.series(st).GetIndex())); err != nil {
			return nil, fmt.Errorf("back up the cluster first: %w", err)
		}
	}
	return s.storePassword(ctx, st, m.name)
}

// result is the outcome of one backup. err is nil if it has succeeded.
type result struct {
	*backuppb.TransferUpdate
	err error
}

// transfer has the results that a node has sent, by name.
type transfer map[string]result

// outcome returns the result for a name. err is the error of the whole transfer.
func (t transfer) outcome(name string, err error) result {
	r := t[name].GetResult()
	_, invalid := hex.DecodeString(r.GetBackup().GetId())
	switch {
	case r.GetErr() != "":
		return failure(name, cmp.Or(t[name].err, errors.New(r.GetErr())))
	case invalid != nil || len(r.GetBackup().GetId()) != 2*sha256.Size:
		return failure(name, cmp.Or(err, errors.New("the node reported no backup")))
	}
	return t[name]
}

func failure(name string, err error) result {
	return result{&backuppb.TransferUpdate{Result: &nodepb.RepositoryResult{Name: name, Err: cmp.Or(errtext.Brief(err), "unknown error")}}, err}
}

func failed(r result) bool { return r.err != nil }

func (s *Scheduler) sendVolumes(ctx context.Context, st *state.State, n *clusterpb.Node, members []*source, why occasion, t transfer) error {
	request := &nodepb.BackUpVolumesRequest{Manual: why.manual, Name: why.name}
	restored := make(map[string]map[string]string)
	for _, m := range members {
		repo, err := s.open(ctx, st, m)
		if err == nil {
			restored[m.name], err = s.restoredRecord(ctx, st, m, why)
		}
		if err != nil {
			t[m.name] = failure(m.name, err)
			continue
		}
		request.Volumes = append(request.Volumes, &nodepb.BackUpVolumesRequest_Source{Name: m.name, Repository: repo, Series: m.series(st).GetId()})
		if limit := m.policy.GetMaxPause(); limit != nil && (request.GetMaxPause() == nil || limit.AsDuration() < request.GetMaxPause().AsDuration()) {
			request.MaxPause = limit
		}
		defer s.nodes.SetProgress(m.name, nil)
	}
	if len(request.GetVolumes()) < len(members) { // a capture of the others would pass for a complete one
		return errors.New("another volume of its group cannot be backed up")
	}
	receive := func(r *nodepb.BackUpVolumesResponse) {
		name := cmp.Or(r.GetResult().GetName(), r.GetProgress().GetName())
		if t[name].GetResult() == nil && slices.ContainsFunc(members, func(m *source) bool { return m.name == name }) {
			s.nodes.SetProgress(name, r.GetProgress())
			if b := r.GetResult().GetBackup(); b != nil {
				b.Application = nil // the caller may lack access to the services
			}
			t[name] = result{TransferUpdate: &backuppb.TransferUpdate{Result: r.GetResult(), Pause: r.GetPause()}}
		}
	}
	record := s.coverApplication(ctx, members)
	setApplication(request, func(name string) map[string]string {
		if restored[name] != nil {
			return restored[name]
		}
		return lastRecord(s.cfg.Store.State(), record, members, name)
	})
	err := repository.Stream(ctx, s.nodes, n, nodepb.RepositoryServiceClient.BackUpVolumes, request, receive)
	if !text.IsUnknownField(err) {
		return err
	}
	setApplication(request, func(string) map[string]string { return nil }) // a node of an earlier release
	return repository.Stream(ctx, s.nodes, n, nodepb.RepositoryServiceClient.BackUpVolumes, request, receive)
}

// coverApplication backs up the cluster if the application of a group has changed, and returns that application's record.
// The data is backed up even if that fails: a recovery then reports the mismatch.
func (s *Scheduler) coverApplication(ctx context.Context, members []*source) map[string]string {
	var names []string
	for _, m := range members {
		names = append(names, m.name)
	}
	if err := s.cfg.Cluster.Cover(ctx, application.Of(s.cfg.Store.State(), names...).Index()); err != nil {
		s.cfg.Log.WarnContext(ctx, "cannot back up the cluster together with its volumes", "volumes", names, "err", err)
	}
	return application.Of(s.cfg.Store.State(), names...).Record()
}

func setApplication(request *nodepb.BackUpVolumesRequest, recordOf func(name string) map[string]string) {
	for _, v := range request.GetVolumes() {
		v.Application = recordOf(v.GetName())
	}
}

// recordVolumes marks the backups of an incomplete group as interim, so that its retries expire no complete one.
func (s *Scheduler) recordVolumes(ctx context.Context, inv *inventory, members []*source, updates []result, started *timestamppb.Timestamp) error {
	for i, m := range members {
		r, a := updates[i].GetResult(), attemptOn(m.node, updates[i].err)
		if a.Err = r.GetErr(); a.GetErr() == "" {
			a.At, a.Name, a.SizeBytes = started, r.GetBackup().GetId(), r.GetBackup().GetSizeBytes()
			a.Files, a.Interim = r.GetBackup().GetFiles(), slices.ContainsFunc(updates, failed)
			a.Consistency = r.GetBackup().GetConsistency()
		}
		if err := s.update(ctx, inv.st, m.name, func(set *clusterpb.BackupSet) { inv.recordBackup(set, m, a) }); err != nil {
			return err
		}
	}
	return nil
}
