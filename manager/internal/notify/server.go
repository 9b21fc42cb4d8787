package notify

import (
	"cmp"
	"context"
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/finding/receiver"
	"github.com/muster/muster/internal/protocopy"
	"github.com/muster/muster/manager/api/once"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// CreateReceiver adds a receiver.
func (n *Notifier) CreateReceiver(ctx context.Context, r *controlpb.CreateReceiverRequest) (*controlpb.CreateReceiverResponse, error) {
	_, err := once.Write[string]{Answer: once.ID, Decide: func(st *state.State) (*raftpb.Change, error) {
		err := cmp.Or(receiver.Validate(r.GetSpec(), r.GetUrl()), feature.Notifications.Require(st.Cluster(), "a receiver"))
		if r.GetSpec().GetErrorsOnly() {
			err = cmp.Or(err, feature.ReceiverOptions.Require(st.Cluster(), "a receiver of errors only"))
		}
		if needsFormat7(r) {
			err = cmp.Or(err, feature.MoreReceivers.Require(st.Cluster(), "a receiver of mail, Telegram messages or deploys"))
		}
		return state.CreateReceiver(r.GetSpec(), r.GetUrl()), err
	}}.Do(ctx, n.cfg.Store)
	return &controlpb.CreateReceiverResponse{}, err
}

func needsFormat7(r *controlpb.CreateReceiverRequest) bool {
	format := receiver.Format(r.GetSpec(), r.GetUrl())
	return r.GetSpec().GetDeploys() || format == clusterpb.ReceiverSpec_FORMAT_EMAIL || format == clusterpb.ReceiverSpec_FORMAT_TELEGRAM
}

// RemoveReceiver removes a receiver.
func (n *Notifier) RemoveReceiver(ctx context.Context, r *controlpb.RemoveReceiverRequest) (*controlpb.RemoveReceiverResponse, error) {
	_, err := once.Write[string]{Answer: once.ID, Decide: func(st *state.State) (*raftpb.Change, error) {
		_, err := lookUp(st, r.GetName())
		return state.DeleteReceiver(r.GetName()), err
	}}.Do(ctx, n.cfg.Store)
	return &controlpb.RemoveReceiverResponse{}, err
}

// ListReceivers lists the receivers without their URLs.
func (n *Notifier) ListReceivers(context.Context, *controlpb.ListReceiversRequest) (*controlpb.ListReceiversResponse, error) {
	var views []*controlpb.ReceiverView
	for r := range state.Receivers(n.cfg.Store.State()) {
		spec := protocopy.Shallow(r.GetSpec())
		spec.Heartbeat = receiver.Heartbeat(spec, r.GetUrl())
		views = append(views, &controlpb.ReceiverView{
			Spec: spec, Status: r.GetStatus(), Format: receiver.Format(r.GetSpec(), r.GetUrl()), Queued: uint32(len(r.GetQueue())),
		})
	}
	return &controlpb.ListReceiversResponse{Receivers: views}, nil
}

// TestReceiver sends a test message. A success ends the receiver's backoff. A failure is not recorded, because no
// retry would clear it.
func (n *Notifier) TestReceiver(ctx context.Context, request *controlpb.TestReceiverRequest) (*controlpb.TestReceiverResponse, error) {
	r, err := lookUp(n.cfg.Store.State(), request.GetName())
	if err != nil {
		return nil, err
	}
	m := message{kind: kindTest}
	if _, err := n.send(ctx, r, m); err != nil {
		return nil, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("cannot notify receiver %s: %v", request.GetName(), err))
	}
	return &controlpb.TestReceiverResponse{}, n.cfg.Store.Propose(ctx, record(r, m, 0, nil))
}

func lookUp(st *state.State, name string) (*clusterpb.Receiver, error) {
	if r, ok := state.Receiver(st, name); ok {
		return r, nil
	}
	return nil, cmp.Or(receiver.ValidateName(name), fmt.Errorf("no receiver %q: %w", name, errdefs.ErrNotFound))
}
