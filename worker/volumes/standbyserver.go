package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/chunk"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/group"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/worker/volumes/internal/capture"
	"github.com/muster/muster/worker/volumes/internal/delta"
)

// StandbyServer implements StandbyService for the volumes of a store.
type StandbyServer struct {
	nodepb.UnimplementedStandbyServiceServer

	Store *Store
}

// order returns the standby order of a volume, if the caller is its target. The store has only the orders whose source is
// this node; see [Agent.Order].
func (s StandbyServer) order(ctx context.Context, name string) (*clusterpb.VolumeStandby, error) {
	caller, err := call.Node(ctx)
	if err != nil {
		return nil, err
	}
	v := s.Store.ordered(name)
	order := v.GetStandby()
	lastRound := volume.FailingOver(v) && v.GetMove().GetSourceAddr() != ""
	if order.GetTarget() != caller || order.GetSourceAddr() == "" && !lastRound {
		return nil, fmt.Errorf("the source has no order to send volume %s to this node: %w", text.Quote(name), errdefs.ErrFailedPrecondition)
	}
	return order, nil
}

// GetStandbyGroup merges the managers' group, which covers stopped services, with the node's, which covers standalone
// containers. It includes the containers' volumes that lack an order, so that the caller reports the omission.
func (s StandbyServer) GetStandbyGroup(ctx context.Context, r *nodepb.GetStandbyGroupRequest) (*nodepb.GetStandbyGroupResponse, error) {
	if _, err := s.order(ctx, r.GetName()); err != nil {
		return nil, err
	}
	writers := s.Store.writersOnDisk(true)
	for _, names := range s.orderedGroups() {
		writers.Add(names...)
	}
	names := slices.DeleteFunc(group.Of(writers, r.GetName()), func(name string) bool {
		_, err := s.order(ctx, name)
		return err != nil && !s.needsStandby(name)
	})
	return &nodepb.GetStandbyGroupResponse{Names: names}, nil
}

// needsStandby reports whether a standalone container writes to a volume that is neither anonymous nor excluded by a user.
func (s StandbyServer) needsStandby(name string) bool {
	labels := cmp.Or(s.Store.ordered(name).GetSpec(), s.Store.named(name).report().GetSpec()).GetLabels()
	_, anonymous := labels[AnonymousLabel]
	writes := func(u *user) bool { return u.isContainer() && u.Volumes[name] }
	s.Store.mu.Lock()
	defer s.Store.mu.Unlock()
	return !anonymous && labels[policy.StandbyLabel] != policy.Off && slices.ContainsFunc(s.Store.Users.sorted(), writes)
}

func (s StandbyServer) orderedGroups() map[string][]string {
	s.Store.mu.Lock()
	defer s.Store.mu.Unlock()
	groups := make(map[string][]string)
	for name, v := range s.Store.orders {
		if key := v.GetStandby().GetGroup(); key != "" {
			groups[key] = append(groups[key], name)
		}
	}
	return groups
}

// FetchStandby captures a group, and streams the changes of each volume.
func (s StandbyServer) FetchStandby(r *nodepb.FetchStandbyRequest, stream nodepb.StandbyService_FetchStandbyServer) error {
	if len(r.GetVolumes()) == 0 {
		return fmt.Errorf("the list of volumes is empty: %w", errdefs.ErrInvalidArgument)
	}
	var names []string
	var maxPause time.Duration
	for _, base := range r.GetVolumes() {
		order, err := s.order(stream.Context(), base.GetName())
		if err != nil {
			return err
		}
		// Check before the capture too, so that a rejected round freezes nothing.
		if _, err := s.origin(base, s.Store.named(base.GetName()).data()); err != nil {
			return err
		}
		names = append(names, base.GetName())
		if limit := order.GetMaxPause().AsDuration(); limit > 0 {
			maxPause = min(cmp.Or(maxPause, limit), limit)
		}
	}
	return s.sendRound(r, stream, names, maxPause)
}

func (s StandbyServer) sendRound(r *nodepb.FetchStandbyRequest, stream nodepb.StandbyService_FetchStandbyServer, names []string, maxPause time.Duration) error {
	defer func() { _ = s.Store.dropUnsent(names...) }() // an order may end during the round; the next order reports an error
	unlock, err := s.Store.lock(stream.Context(), names, forRound)
	if err != nil {
		return err
	}
	defer unlock()
	sendAll := func(ctx context.Context, c *capture.Capture) error {
		for _, base := range r.GetVolumes() {
			if err := s.send(ctx, stream, c, base); err != nil {
				return err
			}
		}
		return nil
	}
	if started, err := s.Store.sendInPlace(stream.Context(), names, sendAll); started || !errors.Is(err, errHasWriter) {
		return err // the target repeats a round that a writer has interrupted
	}
	for _, name := range names {
		if err := os.MkdirAll(s.Store.standbyIndex(name), 0o700); err != nil { // dropUnsent then finds the copy of a failed round
			return err
		}
	}
	c, err := s.Store.captureForRound(stream.Context(), names, maxPause)
	if err != nil {
		return err
	}
	defer c.Release()
	return sendAll(stream.Context(), c)
}

func (s StandbyServer) send(ctx context.Context, stream nodepb.StandbyService_FetchStandbyServer, c *capture.Capture, base *nodepb.StandbyBase) error {
	src := delta.Source{Dir: c.Dir(base.GetName()), Index: s.Store.standbyIndex(base.GetName())}
	origin, err := s.origin(base, src.Dir)
	if err != nil {
		return err
	}
	w := chunk.Writer(func(data []byte) error { return stream.Send(&nodepb.FetchStandbyResponse{Data: data}) })
	if err := s.Store.sendChanges(ctx, w, src, base.GetVersion(), false); err != nil {
		return err
	}
	return stream.Send(&nodepb.FetchStandbyResponse{
		Round:  &clusterpb.StandbyRound{CaptureId: c.ID, CapturedAt: timestamppb.New(c.At), Pause: durationpb.New(c.Pause), Consistency: c.Consistency},
		Origin: origin,
	})
}

// origin returns FetchStandbyResponse.origin for a volume's content. It fails if that content looks like the loss of the
// data that the standby has.
func (s StandbyServer) origin(base *nodepb.StandbyBase, content string) (origin *timestamppb.Timestamp, err error) {
	v, loss := s.Store.named(base.GetName()), "is empty or gone"
	if exists(content) && !isEmptyDir(content) {
		origin, loss = v.report().GetCreatedAt(), "is not the copy that the standby was made from"
	}
	if base.GetOrigin() == nil || proto.Equal(origin, base.GetOrigin()) || origin != nil && exists(v.installedFile()) {
		return origin, nil
	}
	s.Store.changed.Notify() // the managers may not know of the loss yet
	return nil, fmt.Errorf(`volume %s %s, so the standby is kept: fail over, or discard it with "muster volume update --standby off %[1]s": %[3]w`,
		base.GetName(), loss, errdefs.ErrFailedPrecondition)
}

// dropUnsent deletes the staging copies and indexes of the volumes that the node no longer sends to a standby. It
// checks the given volumes and those with an index. A scheduled backup creates the staging copy again.
func (s *Store) dropUnsent(names ...string) error {
	names = append(s.staged(forStandby), names...)
	indexes, err := readDir(s.standbyIndex(""))
	for _, d := range indexes {
		names = append(names, d.Name())
	}
	for _, name := range names {
		if s.ordered(name).GetStandby() == nil {
			err = errors.Join(err, s.dropStaging(name, forBackup), s.dropStaging(name, forStandby), os.RemoveAll(s.standbyIndex(name)))
		}
	}
	return err
}
