package dispatcher

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/volume/scratch"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// FetchFile returns the content of a revision of a secret or config. The calling node must have a task that uses that
// revision, directly or through a volume. For a secret with a driver, the request must name that task, and the task
// must not be stopping. All other requests get PermissionDenied, even if the secret or config does not exist.
func (i *Inventory) FetchFile(ctx context.Context, r *dispatchpb.FetchFileRequest) (*dispatchpb.FetchFileResponse, error) {
	nodeID, err := call.Node(ctx)
	if err != nil {
		return nil, fmt.Errorf("identify node: %w", err)
	}
	st := i.Store.State()
	f := state.FileRecord(st, r.GetFileId())
	for t := range i.tasksOn(st, nodeID) {
		if lifecycle.Ended(t.GetStatus().GetState()) {
			continue
		}
		content, entitled := st.FileContent(r.GetFileId(), revisionFor(st, t, r))
		switch {
		case entitled && f.GetSpec().GetDriver() == "":
			return &dispatchpb.FetchFileResponse{Content: content}, nil
		case entitled && t.GetId() == r.GetTaskId() && lifecycle.Wanted(t):
			svc, _ := st.Service(t.GetServiceId())
			content, err = i.Driver(ctx, f.GetSpec(), svc, t)
			return &dispatchpb.FetchFileResponse{Content: content}, err
		}
	}
	return nil, fmt.Errorf("revision %d of secret or config %.64q: no task on node %s uses it: %w", r.GetRevision(), r.GetFileId(), nodeID, errdefs.ErrPermissionDenied)
}

func (i *Inventory) tasksOn(st *state.State, nodeID string) iter.Seq[*clusterpb.Task] {
	if i.ScratchTasks == nil {
		return st.TasksOn(nodeID)
	}
	return slices.Values(slices.AppendSeq(i.ScratchTasks(nodeID), st.TasksOn(nodeID)))
}

// revisionFor returns the revision that a node may fetch on behalf of task t, or 0 if there is none.
func revisionFor(st *state.State, t *clusterpb.Task, r *dispatchpb.FetchFileRequest) uint64 {
	if file.Has(t.GetFiles(), r.GetFileId(), r.GetRevision()) {
		return r.GetRevision()
	}
	if scratch.IsTask(t.GetId()) { // its volumes have no options
		return 0
	}
	n, _ := st.Node(t.GetNodeId())
	for _, name := range spec.VolumesOf(t, n) {
		if v, _ := st.Volume(name); r.GetRevision() == 0 && volume.HasSecret(v, r.GetFileId()) {
			f, _ := st.File(r.GetFileId())
			return file.Present(f).GetNumber()
		}
	}
	return 0
}
