package legacy

import (
	"errors"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// errRejected is the outcome of a command that the old state machine did not apply.
var errRejected = errors.New("rejected")

// replica is the old release's state machine. It operates on objects that have been translated to the current schema.
// The old log also contains rejected commands, so the replica must accept and reject exactly the same commands as that
// release. These rules must never change. Stored objects are immutable.
type replica struct {
	index uint64
	now   *timestamppb.Timestamp

	cluster  *clusterpb.Cluster
	subnets  []string
	secrets  *clusterpb.ClusterSecrets
	nodes    map[string]*clusterpb.Node
	services map[string]*clusterpb.Service
	tasks    map[string]*clusterpb.Task
	// holders maps each address to the ID of the task that it was last assigned to.
	holders map[string]string
	// requests are the requests that were applied, oldest first; applied has their IDs.
	requests []*raftpb.AppliedRequest
	applied  map[string]bool

	undo []func()
}

func newReplica() *replica {
	return &replica{
		nodes: make(map[string]*clusterpb.Node), services: make(map[string]*clusterpb.Service), tasks: make(map[string]*clusterpb.Task),
		holders: make(map[string]string), applied: make(map[string]bool),
	}
}

// put writes to a table of the replica in a way that can be undone. A zero value deletes the key.
func put[T comparable](r *replica, table map[string]T, key string, value T) {
	write := func(v T) {
		if table[key] = v; v == *new(T) {
			delete(table, key)
		}
	}
	before := table[key]
	r.undo = append(r.undo, func() { write(before) })
	write(value)
}

// sorted returns the objects of a table in the order of their IDs.
func sorted[T any](table map[string]T) (all []T) {
	for _, id := range slices.Sorted(maps.Keys(table)) {
		all = append(all, table[id])
	}
	return all
}

// apply applies a log entry atomically. The error means that the entry is damaged.
func (r *replica) apply(index uint64, data []byte) error {
	command, err := decodeOld("raft.v1.Command", data)
	if err != nil {
		return err
	}
	r.index, r.now, r.undo = index, upgrade(new(timestamppb.Timestamp), get(command, "proposed_at").Message()), nil
	request := get(command, "request_id").String()
	if r.applied[request] {
		return nil
	}
	cluster, subnets, secrets := r.cluster, r.subnets, r.secrets
	for _, change := range values(find(command, "changes")) {
		kind := change.Message().WhichOneof(change.Message().Descriptor().Oneofs().Get(0))
		if kind == nil {
			return errors.New("it contains an unknown change")
		}
		if r.change(kind.Name(), change.Message().Get(kind).Message()) != nil {
			for _, undo := range slices.Backward(r.undo) {
				undo()
			}
			r.cluster, r.subnets, r.secrets = cluster, subnets, secrets
			break
		}
	}
	if request != "" {
		r.remember(request)
	}
	return nil
}

func (r *replica) remember(request string) {
	r.requests, r.applied[request] = append(r.requests, &raftpb.AppliedRequest{RequestId: request, At: r.now}), true
	for range 2 {
		if oldest := r.requests[0]; len(r.requests) > 4096 && r.now.AsTime().Sub(oldest.GetAt().AsTime()) >= 10*time.Minute {
			delete(r.applied, oldest.GetRequestId())
			r.requests = r.requests[1:]
		}
	}
}

func (r *replica) change(kind protoreflect.Name, c protoreflect.Message) error {
	switch kind {
	case "put_cluster":
		return r.putCluster(get(c, "cluster").Message())
	case "put_cluster_secrets":
		next := upgrade(new(clusterpb.ClusterSecrets), get(c, "secrets").Message())
		if next.GetVersion() != r.secrets.GetVersion() {
			return errRejected
		}
		next.Version, r.secrets = r.index, next
	case "put_node":
		return r.putNode(upgrade(new(clusterpb.Node), get(c, "node").Message()))
	case "observe_node":
		r.observeNode(upgrade(new(raftpb.ObserveNode), c))
	case "delete_node":
		return r.deleteNode(upgrade(new(raftpb.DeleteNode), c))
	case "put_service":
		return putService(r, upgrade(new(clusterpb.Service), get(c, "service").Message()))
	case "delete_service":
		if r.services[get(c, "id").String()] == nil {
			return errRejected
		}
		put(r, r.services, get(c, "id").String(), nil)
	case "set_update_status":
		return setUpdateStatus(r, upgrade(new(raftpb.SetUpdateStatus), c))
	case "create_task":
		return r.createTask(upgrade(new(clusterpb.Task), get(c, "task").Message()))
	case "assign_task":
		return r.assignTask(get(c, "id").String(), get(c, "node_id").String(), stringList(c, "addresses"))
	case "set_desired":
		r.setDesired(upgrade(new(raftpb.SetDesired), c))
	case "observe_task":
		r.observeTask(upgrade(new(raftpb.ObserveTask), c))
	case "delete_task":
		put(r, r.tasks, get(c, "id").String(), nil)
	}
	return nil
}

func (r *replica) putCluster(old protoreflect.Message) error {
	next := upgrade(new(clusterpb.Cluster), old)
	if next.GetVersion() != r.cluster.GetVersion() {
		return errRejected
	}
	next.Version, next.CreatedAt, next.UpdatedAt = r.index, r.now, r.now
	if c := r.cluster; c != nil {
		next.Id, next.CreatedAt, next.DataPathPort = c.GetId(), c.GetCreatedAt(), c.GetDataPathPort()
		next.LastNodeIndex, next.RemovedNodes = c.GetLastNodeIndex(), c.GetRemovedNodes()
	}
	r.cluster, r.subnets = next, stringList(old, "ingress_subnets")
	return nil
}

// clone copies a message; the copy of nil is empty.
func clone[T any, M interface {
	*T
	proto.Message
}](m M) M {
	if m == nil {
		return new(T)
	}
	return proto.CloneOf(m)
}
