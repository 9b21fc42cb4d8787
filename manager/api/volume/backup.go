package volume

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/muster/muster/internal/chunk"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/manager/api/lookup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// BackupVolume relays the archive that the volume's node writes.
func (s *Server) BackupVolume(r *controlpb.BackupVolumeRequest, out controlpb.VolumeService_BackupVolumeServer) error {
	st := s.Store.State()
	v, err := find(st, r.GetName())
	if err != nil {
		return err
	}
	if len(v.GetHolders()) == 0 {
		return cmp.Or(checkCopyable(v), errtext.Preconditionf("no node has created volume %s yet: there is nothing to back up", r.GetName()))
	}
	n, err := nodeOf(st, v, r.GetNode())
	if err != nil {
		return err
	}
	export := &nodepb.ExportVolumeRequest{Name: r.GetName(), Live: r.GetLive(), Snapshot: r.GetSnapshot(), FromSnapshot: r.GetFromSnapshot()}
	switch {
	case r.GetSnapshot():
		export.MaxPause = maxPause(st, r.GetName())
	case r.GetFromSnapshot() != "":
		_, err = s.findSnapshot(out.Context(), n, r.GetName(), r.GetFromSnapshot())
	case !r.GetLive():
		err = checkIdle(st, r.GetName(), n, ", use --snapshot, or copy files that may be changing with --live")
	}
	if err := cmp.Or(policy.ValidateExport(export), err); err != nil {
		return err
	}
	return s.onNode(n, func(node nodepb.VolumeDataServiceClient) error {
		in, err := node.ExportVolume(out.Context(), export)
		if err != nil {
			return err
		}
		return chunk.Copy(func(data []byte) error { return out.Send(&controlpb.BackupVolumeResponse{Data: data}) }, chunk.Receive(in.Recv))
	})
}

// nodeOf returns the node on which to read or write a volume. That is the node named by ref or, if ref is empty, the
// only node with the volume's data. If any node has the data, the chosen node must have the volume.
func nodeOf(st *state.State, v *controlpb.VolumeView, ref string) (*clusterpb.Node, error) {
	if err := checkCopyable(v); err != nil {
		return nil, err
	}
	name, holders := v.GetVolume().GetId(), v.GetHolders()
	sole := state.SoleVolumeHolder(st, name)
	switch {
	case ref != "":
	case sole != nil:
		ref = sole.GetId()
	case len(holders) == 0:
		return nil, errtext.Preconditionf("no node has a volume %s yet: choose one with --node", name)
	case len(holders) > 1:
		return nil, errtext.Preconditionf("nodes %s each have a volume %s: choose one with --node", holderNames(v), name)
	default:
		ref = holders[0].GetNodeId()
	}
	n, err := lookup.Node(st, ref)
	switch {
	case err != nil:
		return nil, err
	case volume.On(n, name) == nil && slices.ContainsFunc(holders, func(h *controlpb.VolumeHolder) bool { return isCurrent(v, h) }),
		!volume.Allows(v.GetVolume().GetMove(), n.GetId()):
		return nil, errtext.Preconditionf("volume %s is on node %s, not on %s%s", name, holderNames(v), state.NodeName(st, n.GetId()), lostHolderAdvice(v))
	case lifecycle.Down(n):
		return nil, errtext.Preconditionf("volume %s: node %s is down%s", name, state.NodeName(st, n.GetId()), lostHolderAdvice(v))
	}
	return n, nil
}

// lostHolderAdvice returns the suffix of an error message if all nodes with a volume's data are down, or else "".
func lostHolderAdvice(v *controlpb.VolumeView) string {
	var down []string
	for _, h := range v.GetHolders() {
		switch {
		case !isCurrent(v, h):
		case h.GetDown():
			down = append(down, h.GetHostname())
		default:
			return ""
		}
	}
	if len(down) == 0 {
		return ""
	}
	return fmt.Sprintf(`: if the data is permanently lost, run "muster node rm %s" and then restore the volume on another node with --node`, strings.Join(down, " "))
}

func isCurrent(v *controlpb.VolumeView, h *controlpb.VolumeHolder) bool {
	return volume.HasData(h.GetVolume()) && !h.GetVolume().GetStandalone() && !volume.Superseded(v.GetVolume(), h.GetNodeId())
}

// checkIdle rejects a volume that a task uses on node n. If n does not have the volume yet, checkIdle also rejects
// the volume if a task on another node has a writable mount of it. The "alternative" argument is appended to the
// advice in the error message.
func checkIdle(st *state.State, name string, n *clusterpb.Node, alternative string) error {
	for _, t := range state.VolumeTasks(st)[name] {
		on, _ := st.Node(t.GetNodeId())
		if on == n || volume.On(n, name) == nil && slices.Contains(spec.WritableVolumes(t, on), name) {
			return errtext.Preconditionf(`volume %s is in use by task %s: stop it with "muster volume update --availability drain %s"%s`, name, pod.ShortName(t), name, alternative)
		}
	}
	return nil
}

// onNode calls f with a client of a node.
func (s *Server) onNode(n *clusterpb.Node, f func(nodepb.VolumeDataServiceClient) error) error {
	conn, err := s.Node(n.GetId(), n.GetDescription().GetControlAddr())
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := f(nodepb.NewVolumeDataServiceClient(conn)); err != nil {
		return fmt.Errorf("node %s: %w", n.GetDescription().GetHostname(), err)
	}
	return nil
}
