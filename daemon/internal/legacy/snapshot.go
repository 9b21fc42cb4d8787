package legacy

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// readSnapshot restores a replica from a snapshot of the old release.
func readSnapshot(from io.Reader) (*replica, error) {
	in, options := bufio.NewReader(from), protodelim.UnmarshalOptions{MaxSize: 16 * state.MaxCommand}
	var header raftpb.SnapshotHeader // its encoding has not changed
	if err := options.UnmarshalFrom(in, &header); err != nil {
		return nil, err
	}
	r := newReplica()
	r.index, r.now = header.GetIndex(), header.GetTime()
	for count := uint64(0); ; count++ {
		old := newOld("raft.v1.SnapshotItem")
		if err := options.UnmarshalFrom(in, old); err != nil {
			return nil, fmt.Errorf("item %d: %w", count+1, err)
		}
		switch item := upgrade(new(raftpb.SnapshotItem), old).GetKind().(type) {
		case *raftpb.SnapshotItem_Cluster:
			r.cluster, r.subnets = item.Cluster, stringList(old, "cluster.ingress_subnets")
		case *raftpb.SnapshotItem_Secrets:
			r.secrets = item.Secrets
		case *raftpb.SnapshotItem_Node:
			r.nodes[item.Node.GetId()] = item.Node
		case *raftpb.SnapshotItem_Service:
			r.services[item.Service.GetId()] = item.Service
		case *raftpb.SnapshotItem_Task:
			r.restoreTask(item.Task)
		case *raftpb.SnapshotItem_Request:
			r.requests, r.applied[item.Request.GetRequestId()] = append(r.requests, item.Request), true
		case *raftpb.SnapshotItem_End:
			if item.End.GetItems() != count {
				return nil, fmt.Errorf("it has %d of %d items", count, item.End.GetItems())
			}
			slices.SortFunc(r.requests, func(a, b *raftpb.AppliedRequest) int { return cmp.Compare(a.GetIndex(), b.GetIndex()) })
			return r, nil
		default:
			return nil, fmt.Errorf("item %d is of an unknown kind", count+1)
		}
	}
}

func (r *replica) restoreTask(t *clusterpb.Task) {
	if r.tasks[t.GetId()] = t; !lifecycle.Ended(t.GetStatus().GetState()) {
		for _, addr := range network.Answering(t.GetAttachments()) {
			r.holders[addr] = t.GetId()
		}
	}
}

// snapshot encodes the state as a current snapshot at a log index. Equal logs give equal bytes.
func (r *replica) snapshot(index uint64) ([]byte, error) {
	if r.cluster == nil || r.secrets == nil {
		return nil, errors.New("the raft state contains no cluster")
	}
	// The migrated log has an entry that contains a snapshot. Setting state format 3 keeps out managers that are too
	// old to apply that entry.
	cluster := clone(r.cluster)
	cluster.Format = format.Third
	items := []*raftpb.SnapshotItem{
		{Kind: &raftpb.SnapshotItem_Cluster{Cluster: cluster}},
		{Kind: &raftpb.SnapshotItem_Secrets{Secrets: r.secrets}},
		{Kind: &raftpb.SnapshotItem_Network{Network: &clusterpb.Network{
			Id: network.Ingress, Version: cluster.GetVersion(), CreatedAt: cluster.GetCreatedAt(), UpdatedAt: cluster.GetCreatedAt(),
			Spec: &clusterpb.NetworkSpec{Name: network.Ingress, Ipv6: true, Ingress: true}, Subnets: r.subnets,
		}}},
	}
	for _, n := range sorted(r.nodes) {
		items = append(items, &raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_Node{Node: n}})
	}
	for _, svc := range sorted(r.services) {
		items = append(items, &raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_Service{Service: finishService(svc)}})
	}
	for _, t := range sorted(r.tasks) {
		items = append(items, &raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_Task{Task: finishTask(t)}})
	}
	items = append(items, &raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_End{End: &raftpb.SnapshotEnd{Items: uint64(len(items))}}})

	var out bytes.Buffer
	options := protodelim.MarshalOptions{MarshalOptions: proto.MarshalOptions{Deterministic: true}}
	_, err := options.MarshalTo(&out, &raftpb.SnapshotHeader{Format: format.Third, Index: index, Time: r.now})
	for _, item := range items {
		_, itemErr := options.MarshalTo(&out, item)
		err = errors.Join(err, itemErr)
	}
	_, readErr := state.ReadSnapshot(bytes.NewReader(out.Bytes()))
	return out.Bytes(), cmp.Or(err, readErr)
}

// checkNames rejects service names that the current release cannot distinguish.
func (r *replica) checkNames() error {
	names := make(map[string]string)
	for _, svc := range sorted(r.services) {
		name := svc.GetSpec().GetName()
		if other, ok := names[strings.ToLower(name)]; ok {
			return fmt.Errorf("the names of services %s and %s differ only in case: start release %s again and remove one of them: %w",
				other, name, release, errdefs.ErrFailedPrecondition)
		}
		names[strings.ToLower(name)] = name
	}
	return nil
}

// finishService derives the parts of the history that the old release did not store. Consecutive records
// with the same spec version describe the same tasks, so they all get the outcome of the last such record.
func finishService(old *clusterpb.Service) *clusterpb.Service {
	svc := clone(old)
	specVersion, outcome := svc.GetSpecVersion(), clusterpb.SpecRecord_OUTCOME_UNSPECIFIED
	for i, h := range slices.Backward(svc.GetHistory()) {
		if h.GetSpecVersion() != specVersion {
			specVersion, outcome = h.GetSpecVersion(), h.GetOutcome()
		}
		h.Outcome, h.Rolled = outcome, i > 0 && svc.GetHistory()[i-1].GetSpecVersion() != specVersion
	}
	return svc
}

// finishTask derives the fields of a task that the old release did not store.
func finishTask(old *clusterpb.Task) *clusterpb.Task {
	t := clone(old)
	t.Restarted = t.GetAttempt()
	finishStatus(t.GetStatus())
	return t
}

// finishStatus sets the container state of a finished task. Running tasks do not need this, because their
// workers report the container state.
func finishStatus(s *clusterpb.TaskStatus) {
	if c := pod.MainStatus(s); c != nil && lifecycle.Ended(s.GetState()) {
		if c.State, c.FinishedAt = pod.Stopped, s.GetAt(); lifecycle.EndedByItself(s.GetState()) {
			c.State = pod.Exited
		}
	}
}
