package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/wait"
	volumeapi "github.com/muster/muster/manager/api/volume"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
)

// maxInterruptions is how often a download is repeated, once per second, if its node cannot be reached.
const maxInterruptions = 60

// step does the work of a restore's current phase, and returns the change that records the outcome. The result is
// meaningless once ctx is done.
func (s *Restorer) step(ctx context.Context, j job) *raftpb.Change {
	switch j.record().GetPhase() {
	case volume.RestoreDownloading:
		return s.download(ctx, j)
	case volume.RestoreStopping:
		wait.Sleep(ctx, volume.DefaultMaxDowntime)
		return j.fail(fmt.Sprintf("its tasks did not stop within %s", volume.DefaultMaxDowntime))
	default:
		return s.install(ctx, j)
	}
}

func (s *Restorer) download(ctx context.Context, j job) *raftpb.Change {
	if s.downloads.Acquire(ctx, 1) != nil {
		return nil
	}
	defer s.downloads.Release(1)
	if j.record().GetBackupId() == "" {
		st, c := s.cfg.Store.State(), make(catalog)
		for _, name := range j.names() {
			l, err := s.list(ctx, st, j.record().GetNodeId(), name)
			if err != nil {
				return j.fail(errtext.Line(err))
			}
			c[name] = l
		}
		return j.selectBackups(st, c)
	}
	for try := 0; ; try++ {
		switch _, err := s.transfer(ctx, j); {
		case err == nil:
			return j.enter(volume.RestoreStopping, "")
		case !interrupted(err) || try == maxInterruptions || !wait.Sleep(ctx, time.Second):
			return j.fail(errtext.Line(err))
		}
	}
}

// interrupted reports whether a call ended without the node's response.
func interrupted(err error) bool { return errdefs.IsUnavailable(err) || errdefs.IsCanceled(err) }

// install repeats the installation until the node has responded, because an interrupted call may have installed the data.
func (s *Restorer) install(ctx context.Context, j job) *raftpb.Change {
	installed, err := s.transfer(ctx, j)
	for interrupted(err) && wait.Sleep(ctx, time.Second) {
		installed, err = s.transfer(ctx, j)
	}
	if err != nil {
		return j.fail(errtext.Line(err))
	}
	// The other copies can be superseded only when the state has the new ones.
	for slices.ContainsFunc(installed, func(v *clusterpb.NodeVolume) bool {
		n, _ := s.cfg.Store.State().Node(j.record().GetNodeId())
		return !proto.Equal(volume.On(n, v.GetSpec().GetName()).GetCreatedAt(), v.GetCreatedAt())
	}) {
		if !wait.Sleep(ctx, reportPeriod) {
			return nil
		}
	}
	return j.enter(volume.RestoreDone, "")
}

// transfer makes the node download or install the volumes, depending on the phase.
func (s *Restorer) transfer(ctx context.Context, j job) (installed []*clusterpb.NodeVolume, err error) {
	st, r := s.cfg.Store.State(), j.record()
	request := &nodepb.RestoreVolumesRequest{
		RestoreId: r.GetId(), Replace: r.GetReplace(), FromSnapshot: r.GetFromSnapshot(), DownloadOnly: r.GetPhase() == volume.RestoreDownloading,
	}
	for _, v := range j {
		own := v.GetRestore()
		target := &nodepb.RestoreVolumesRequest_Target{Volume: volumeapi.Named(st, v.GetId()), BackupId: own.GetBackupId(), DiskBytes: own.GetDiskBytes()}
		up, _ := holders(st, v.GetId())
		target.Standalone = slices.ContainsFunc(up, func(n *clusterpb.Node) bool {
			return n.GetId() == r.GetNodeId() && volume.On(n, v.GetId()).GetStandalone()
		})
		if !r.GetFromSnapshot() {
			if target.Repository, err = repositoryOf(st, own.GetSource(), own.GetFromOrigin()); err != nil {
				return nil, err
			}
		}
		request.Volumes = append(request.Volumes, target)
		defer s.setProgress(v.GetId(), nil)
	}
	err = s.onNode(st, r.GetNodeId(), func(node nodepb.RepositoryServiceClient) error {
		stream, err := node.RestoreVolumes(ctx, request)
		if err != nil {
			return err
		}
		return receive(stream, func(resp *nodepb.RestoreVolumesResponse) {
			if p := resp.GetProgress(); slices.Contains(j.names(), p.GetName()) {
				s.setProgress(p.GetName(), p)
			}
			installed = resp.GetVolumes()
		})
	})
	return installed, err
}

// receive passes each message of a stream to handle.
func receive[T any](stream grpc.ServerStreamingClient[T], handle func(*T)) error {
	for {
		switch m, err := stream.Recv(); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		default:
			handle(m)
		}
	}
}
