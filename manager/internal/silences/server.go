// Package silences stores the silences of findings, and determines the findings that they cover. See the DESIGN.md of
// package findings.
package silences

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/finding/silence"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// Server implements SilenceService on the leader.
type Server struct {
	whypb.UnimplementedSilenceServiceServer

	Store once.Store
}

// CreateSilence adds or replaces a silence.
func (v Server) CreateSilence(ctx context.Context, r *whypb.CreateSilenceRequest) (*whypb.CreateSilenceResponse, error) {
	st := v.Store.State()
	s, err := resolve(st, r.GetSubject())
	if err := cmp.Or(silence.Validate(r), feature.Silences.Require(st.Cluster(), "a silence"), err); err != nil {
		return nil, err
	}
	if err := checkSubject(st, r.GetCode(), s); err != nil {
		return nil, err
	}
	sum := sha256.Sum256(fmt.Appendln(nil, r.GetCode(), s.GetSubject().GetId(), silence.Subject(s)))
	s.Id, s.Code, s.Reason = hex.EncodeToString(sum[:8]), r.GetCode(), r.GetReason()
	s.User, s.CreatedAt = call.From(ctx).User, timestamppb.Now()
	if d := r.GetDuration(); d != nil {
		s.EndsAt = timestamppb.New(time.Now().Add(d.AsDuration()))
	}
	put := func(*state.State) (*raftpb.Change, error) { return state.PutSilence(s), nil }
	_, err = once.Write[string]{Answer: once.ID, Decide: put}.Do(ctx, v.Store)
	return &whypb.CreateSilenceResponse{Id: s.GetId()}, err
}

// RemoveSilence ends a silence.
func (v Server) RemoveSilence(ctx context.Context, r *whypb.RemoveSilenceRequest) (*whypb.RemoveSilenceResponse, error) {
	_, err := once.Write[string]{Answer: once.ID, Decide: func(st *state.State) (*raftpb.Change, error) {
		s, ok := state.Silence(st, r.GetId())
		if !ok {
			return nil, fmt.Errorf("no silence %s: %w", text.Quote(r.GetId()), errdefs.ErrNotFound)
		}
		return state.DeleteSilence(s), nil
	}}.Do(ctx, v.Store)
	return &whypb.RemoveSilenceResponse{}, err
}

// ListSilences lists the silences that have not ended.
func (v Server) ListSilences(ctx context.Context, _ *whypb.ListSilencesRequest) (*whypb.ListSilencesResponse, error) {
	st, caller := v.Store.State(), call.From(ctx)
	var list []*clusterpb.Silence
	for s := range state.Silences(st) {
		switch {
		case silence.HasEnded(s, time.Now()):
		case caller.Kind != call.Worker:
			list = append(list, s)
		case concernsNode(st, s, caller.NodeID):
			s = proto.CloneOf(s)
			s.Reason, s.User = "", ""
			list = append(list, s)
		}
	}
	slices.SortFunc(list, func(a, b *clusterpb.Silence) int {
		return cmp.Or(cmp.Compare(silence.Subject(a), silence.Subject(b)), cmp.Compare(a.GetCode(), b.GetCode()))
	})
	return &whypb.ListSilencesResponse{Silences: list}, nil
}

// concernsNode reports whether a silence can cover a finding that a node reports, about itself or about a peer.
func concernsNode(st *state.State, s *clusterpb.Silence, nodeID string) bool {
	for t := range st.TasksOf(s.GetSubject().GetId()) {
		if t.GetNodeId() == nodeID {
			return true
		}
	}
	isOfHost := s.GetSubject().GetKind() == clusterpb.FindingSubject_KIND_NODE && s.GetContainer() == ""
	n, _ := st.Node(nodeID)
	isSubject := func(v *clusterpb.NodeVolume) bool { return v.GetSpec().GetName() == s.GetSubject().GetId() }
	isOfVolume := s.GetSubject().GetKind() == clusterpb.FindingSubject_KIND_VOLUME && slices.ContainsFunc(n.GetVolumes(), isSubject)
	return isOfHost || isOfVolume || s.GetSubject().GetId() == nodeID
}
