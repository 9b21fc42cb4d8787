package kubeapi

import (
	"context"
	"fmt"
	"strconv"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/manager/api/once"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	// maxEvents limits the stored Events of a namespace.
	maxEvents = 500
	// maxVolatile limits the size of a Lease or an Event, in bytes.
	maxVolatile = 16 << 10
)

// VolatileServer implements VolatileService.
type VolatileServer struct {
	kubepb.UnimplementedVolatileServiceServer

	Store once.Store
}

// WriteVolatile writes or deletes a Lease or an Event.
func (s *VolatileServer) WriteVolatile(ctx context.Context, r *kubepb.WriteVolatileRequest) (*kubepb.WriteDocumentsResponse, error) {
	d := r.GetDocument()
	switch size := len(d.GetContent()); {
	case !state.IsVolatile(d) || d.GetStack() == "" || d.GetName() == "":
		return nil, fmt.Errorf("the document must be a Lease or an Event with a namespace and a name: %w", errdefs.ErrInvalidArgument)
	case size > maxVolatile:
		return nil, fmt.Errorf("the object takes %d bytes: at most %d are allowed: %w", size, maxVolatile, errdefs.ErrResourceExhausted)
	}
	write := &raftpb.WriteVolatile{
		Document:       &clusterpb.Document{Stack: d.GetStack(), Resource: d.GetResource(), Name: d.GetName(), Version: d.GetVersion(), Content: d.GetContent()},
		NeedsNamespace: r.GetNeedsNamespace(),
	}
	if d.GetResource() == "events" {
		write.Keep = maxEvents
	}
	decide := func(st *state.State) (*raftpb.Change, error) {
		return &raftpb.Change{Kind: &raftpb.Change_WriteVolatile{WriteVolatile: write}}, feature.KubernetesWrites.Require(st.Cluster(), "writing "+d.GetResource())
	}
	if r.GetDryRun() {
		_, err := once.DryRun(ctx, s.Store.State(), decide)
		return &kubepb.WriteDocumentsResponse{}, err
	}
	respond := func(_ *state.State, result string) (*kubepb.WriteDocumentsResponse, error) {
		index, err := strconv.ParseUint(result, 10, 64)
		return &kubepb.WriteDocumentsResponse{Index: index}, err
	}
	return once.Write[*kubepb.WriteDocumentsResponse]{Pinned: true, Decide: decide, Answer: respond}.Do(ctx, s.Store)
}
