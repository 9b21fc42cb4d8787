package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/chunk"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// A node has reportTimeout to report a restored volume. The state is polled every reportPeriod.
const (
	reportTimeout = 30 * time.Second
	reportPeriod  = 20 * time.Millisecond
)

// RestoreVolume relays an archive to a node. The node keeps the restored data only if the stream is closed cleanly. If
// the caller or this manager fails, the node therefore discards the data.
func (s *Server) RestoreVolume(in controlpb.VolumeService_RestoreVolumeServer) error {
	r, err := in.Recv()
	if err != nil {
		return err
	}
	v, n, err := restoreTarget(s.Store.State(), r)
	if err != nil {
		return err
	}
	if len(volume.Missing(v)) > 0 && !r.GetHostOff() {
		if err := s.Grantors.CheckExpired(in.Context(), s.Store.State(), r.GetName(), n.GetId()); err != nil {
			return err
		}
	}
	r.Node = n.GetId()
	err = s.onNode(n, func(node nodepb.VolumeDataServiceClient) error {
		out, err := node.ImportVolume(in.Context())
		if err != nil {
			return err
		}
		if err = out.Send(&nodepb.ImportVolumeRequest{Volume: v, Replace: r.GetReplace()}); err == nil {
			err = chunk.Copy(func(data []byte) error { return out.Send(&nodepb.ImportVolumeRequest{Data: data}) }, chunk.Receive(in.Recv))
		}
		if err == nil { // check again, because the copy may have taken hours
			_, _, err = restoreTarget(s.Store.State(), r)
		}
		if err == nil || errors.Is(err, io.EOF) { // EOF: the node responded early
			_, err = out.CloseAndRecv()
		}
		return err
	})
	if err != nil {
		return err
	}
	if err := s.awaitReport(in.Context(), n.GetId(), r.GetName(), false); err != nil {
		return err
	}
	if err := s.supersedeMissing(in.Context(), n.GetId(), r.GetName()); err != nil {
		return err
	}
	return in.SendAndClose(&controlpb.RestoreVolumeResponse{})
}

// supersedeMissing makes a restored copy the current one if the volume's data was missing.
func (s *Server) supersedeMissing(ctx context.Context, nodeID, name string) error {
	if v, _ := s.Store.State().Volume(name); len(volume.Missing(v)) == 0 {
		return nil
	}
	_, err := s.Store.ProposeRequest(ctx, state.Request{ID: id.New()}, state.ChooseVolumeCopy(name, nodeID))
	if err != nil {
		return fmt.Errorf(`volume %s was restored, but its tasks wait until you run "muster volume choose": %w`, name, err)
	}
	return nil
}

// restoreTarget returns the volume's definition and the target node, or an error if the volume may
// not be restored.
func restoreTarget(st *state.State, r *controlpb.RestoreVolumeRequest) (*clusterpb.Volume, *clusterpb.Node, error) {
	if len(r.GetData()) > 0 {
		return nil, nil, fmt.Errorf("the first message of a restore has data: send the archive in the following messages: %w", errdefs.ErrInvalidArgument)
	}
	name := r.GetName()
	plain := &clusterpb.Volume{Id: name, Spec: &clusterpb.VolumeSpec{Name: name}}
	if err := spec.ValidateVolume(plain.GetSpec()); err != nil {
		return nil, nil, err
	}
	v := cmp.Or(view(st, name), &controlpb.VolumeView{Volume: plain})
	if volume.Restoring(v.GetVolume()) {
		return nil, nil, errtext.Preconditionf(`volume %s is already being restored: wait, or run "muster backup restore --cancel %[1]s"`, name)
	}
	n, err := nodeOf(st, v, r.GetNode())
	if err != nil {
		return nil, nil, err
	}
	if volume.On(n, name) != nil && !r.GetReplace() {
		return nil, nil, errtext.Preconditionf("volume %s exists on node %s: --force replaces all of its contents", name, state.NodeName(st, n.GetId()))
	}
	return v.GetVolume(), n, cmp.Or(checkIdle(st, name, n, ""), checkTopology(v.GetVolume(), n))
}

// awaitReport waits until the node's volume appears in the cluster state. A service created before
// that point could start on another node, with an empty volume.
func (s *Server) awaitReport(ctx context.Context, nodeID, name string, standalone bool) error {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	for {
		if n, _ := s.Store.State().Node(nodeID); volume.On(n, name).GetStandalone() == standalone && (standalone || volume.HasData(volume.On(n, name))) {
			return nil
		}
		if !wait.Sleep(ctx, reportPeriod) {
			return errtext.Preconditionf(`volume %s was restored, but its node has not reported it: use it once "muster volume ls" shows the node`, name)
		}
	}
}
