package restore

import (
	"context"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/wait"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/internal/volume/repository"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
)

// maxInterruptions is how often a download is repeated, once per second, if its node cannot be reached.
const maxInterruptions = 60

// step does the work of a restore's current phase, and returns the change that records the outcome. The result is
// meaningless once ctx is done.
func (s *Restorer) step(ctx context.Context, op operation) *raftpb.Change {
	switch op.record().GetPhase() {
	case volume.RestoreDownloading:
		return s.download(ctx, op)
	case volume.RestoreStopping:
		return s.awaitWriters(ctx, op)
	default:
		return s.install(ctx, op)
	}
}

func (s *Restorer) download(ctx context.Context, op operation) *raftpb.Change {
	release, err := s.runner.Acquire(ctx, s.downloads)
	if err != nil {
		return nil
	}
	defer release()
	if op.record().GetBackupId() == "" {
		st, c := s.cfg.Store.State(), make(catalog)
		for _, name := range op.names() {
			l, err := s.list(ctx, st, op.record().GetNodeId(), name)
			if err != nil {
				return op.fail(errtext.Brief(err))
			}
			if v, _ := st.Volume(name); l.startsEmpty(st, name) && op.checkCurrent(st) == nil {
				_ = s.cfg.Store.Propose(ctx, startEmpty(v)...) // the step is repeated for the remaining volumes, or after an error
				return nil
			}
			c[name] = l
		}
		return op.selectBackups(st, c, time.Now())
	}
	for try := 0; ; try++ {
		switch _, err := s.transfer(ctx, op); {
		case err == nil:
			return op.enter(volume.RestoreStopping, "")
		case !interrupted(err) || try == maxInterruptions || !wait.Sleep(ctx, time.Second):
			return op.fail(errtext.Brief(err))
		}
	}
}

// interrupted reports whether a call ended without the node's response.
func interrupted(err error) bool { return errdefs.IsUnavailable(err) || errdefs.IsCanceled(err) }

// install repeats the installation until the node has responded, because an interrupted call may have installed the data.
func (s *Restorer) install(ctx context.Context, op operation) *raftpb.Change {
	installed, err := s.transfer(ctx, op)
	for interrupted(err) && wait.Sleep(ctx, time.Second) {
		installed, err = s.transfer(ctx, op)
	}
	if err != nil {
		return op.fail(errtext.Brief(err))
	}
	// The other copies can be superseded only when the state has the new ones.
	for slices.ContainsFunc(installed, func(v *clusterpb.NodeVolume) bool {
		n, _ := s.cfg.Store.State().Node(op.record().GetNodeId())
		return !proto.Equal(volume.On(n, v.GetSpec().GetName()).GetCreatedAt(), v.GetCreatedAt())
	}) {
		if !wait.Sleep(ctx, reportPeriod) {
			return nil
		}
	}
	return op.enter(volume.RestoreDone, "")
}

// transfer makes the node download or install the volumes, depending on the phase.
func (s *Restorer) transfer(ctx context.Context, op operation) (installed []*clusterpb.NodeVolume, err error) {
	st, r := s.cfg.Store.State(), op.record()
	request := &nodepb.RestoreVolumesRequest{
		RestoreId: r.GetId(), Replace: r.GetReplace(), FromSnapshot: r.GetFromSnapshot(), DownloadOnly: r.GetPhase() == volume.RestoreDownloading,
	}
	for _, v := range op {
		own := v.GetRestore()
		target := &nodepb.RestoreVolumesRequest_Target{Volume: volumeapi.Named(st, v.GetId()), BackupId: own.GetBackupId(), DiskBytes: own.GetDiskBytes()}
		up, _ := holders(st, v.GetId())
		target.Standalone = slices.ContainsFunc(up, func(n *clusterpb.Node) bool {
			return n.GetId() == r.GetNodeId() && volume.On(n, v.GetId()).GetStandalone()
		})
		if !r.GetFromSnapshot() {
			if target.Repository, err = sourceOf(st, v); err != nil {
				return nil, err
			}
		}
		request.Volumes = append(request.Volumes, target)
		defer s.nodes.SetProgress(v.GetId(), nil)
	}
	n, _ := st.Node(r.GetNodeId())
	err = repository.Stream(ctx, s.nodes, n, nodepb.RepositoryServiceClient.RestoreVolumes, request, func(resp *nodepb.RestoreVolumesResponse) {
		if p := resp.GetProgress(); slices.Contains(op.names(), p.GetName()) {
			s.nodes.SetProgress(p.GetName(), p)
		}
		installed = resp.GetVolumes()
	})
	return installed, err
}
