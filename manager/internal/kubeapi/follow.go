package kubeapi

import (
	"bytes"
	"context"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/format"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/page"
	"github.com/muster/muster/proto/rootca"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// Follow sends the store's documents (Kubernetes objects) and the muster objects that they translate to, followed by
// their changes, until ctx is done. Changes that arrive faster than they can be sent are coalesced.
func Follow(ctx context.Context, store *raftstore.Store, send func(*kubepb.FollowDocumentsResponse) error) error {
	changes := raftstore.Follow(store)
	defer changes.Close()
	f := follower{send: send, sent: state.NewState(), tasks: make(map[string]bool)}
	for {
		st, changed := changes.TakeState()
		var refs []state.Ref
		if f.sent.Index == 0 {
			refs = st.Refs()
		} else {
			refs = distinct(changed)
		}
		// A restarted manager has an empty state until it has replayed its log.
		if st.Cluster() != nil && st != f.sent {
			if err := f.sendBatch(st, refs); err != nil {
				return err
			}
		}
		select {
		case <-changes.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// distinct returns one Ref per object. The input may contain two Refs for a task that has been assigned to a node.
func distinct(changed map[state.Ref]struct{}) []state.Ref {
	unique := make(map[state.Ref]struct{}, len(changed))
	for ref := range changed {
		unique[state.Ref{Kind: ref.Kind, ID: ref.ID}] = struct{}{}
	}
	return slices.Collect(maps.Keys(unique))
}

// follower is the state of one stream.
type follower struct {
	send func(*kubepb.FollowDocumentsResponse) error
	// sent is the state of the previous batch.
	sent *state.State
	// tasks holds the IDs of the tasks that have been sent to the client.
	tasks map[string]bool
	size  page.Size
}

// sendBatch sends the changes from the previous batch to st, in as many messages as needed.
func (f *follower) sendBatch(st *state.State, refs []state.Ref) error {
	m := new(kubepb.FollowDocumentsResponse)
	f.size = page.Size{}
	for _, ref := range refs {
		if f.add(m, st, ref); !f.size.Full() {
			continue
		}
		if err := f.send(m); err != nil {
			return err
		}
		m, f.size = new(kubepb.FollowDocumentsResponse), page.Size{}
	}
	if roots := rootca.Trusted(st.Cluster()); !bytes.Equal(roots, rootca.Trusted(f.sent.Cluster())) {
		m.RootCa = roots
	}
	m.Format, m.OrdersWildcards = format.Of(st.Cluster()), st.Cluster().GetSpec().GetAcme().GetDns() != nil
	m.Index, f.sent = st.Index, st
	return f.send(m)
}

func (f *follower) add(m *kubepb.FollowDocumentsResponse, st *state.State, ref state.Ref) {
	switch ref.Kind {
	case state.KindDocument:
		add(f, st, ref.ID, state.Document, unchanged, &m.Documents, &m.GoneDocuments)
	case state.KindService:
		add(f, st, ref.ID, ownedService, trimService, &m.Services, &m.GoneServices)
	case state.KindTask:
		add(f, st, ref.ID, f.ownedTask, trimTask, &m.Tasks, &m.GoneTasks)
		if _, owned := f.ownedTask(st, ref.ID); owned {
			f.tasks[ref.ID] = true
		} else {
			delete(f.tasks, ref.ID)
		}
	case state.KindBalancer:
		add(f, st, ref.ID, state.Balancer, unchanged, &m.Balancers, &m.GoneBalancers)
	case state.KindNode:
		add(f, st, ref.ID, (*state.State).Node, trimNode, &m.Nodes, &m.GoneNodes)
	case state.KindVolume:
		add(f, st, ref.ID, (*state.State).Volume, unchanged, &m.Volumes, &m.GoneVolumes)
	case state.KindUser:
		m.UsersChanged = true
	default:
	}
}

// add lists an object as changed or as gone. The get callback returns false if the object is missing or the stream does
// not include it.
func add[M proto.Message](f *follower, st *state.State, id string, get func(*state.State, string) (M, bool), trim func(M) M, changed *[]M, gone *[]string) {
	if now, exists := get(st, id); exists {
		now = trim(now)
		*changed = append(*changed, now)
		f.size.Add(now)
	} else if _, existed := get(f.sent, id); existed {
		*gone = append(*gone, id)
		f.size.Add(&clusterpb.Document{Id: id})
	}
}

func ownedService(st *state.State, id string) (*clusterpb.Service, bool) {
	svc, _ := st.Service(id)
	return svc, kubename.Owner(svc.GetSpec().GetLabels()) != ""
}

// ownedTask keeps following a task whose service has been removed. If the stream started after the removal, the task
// is recognized by its network.
func (f *follower) ownedTask(st *state.State, id string) (*clusterpb.Task, bool) {
	t, exists := st.Task(id)
	if svc, owned := ownedService(st, t.GetServiceId()); !exists || svc != nil {
		return t, owned
	}
	inNetwork := func(a *clusterpb.AttachmentSpec) bool { return a.GetNetwork() == kubename.Network }
	return t, f.tasks[id] || slices.ContainsFunc(t.GetSpec().GetNetworks(), inNetwork)
}

func unchanged[M proto.Message](m M) M { return m }

func trimService(svc *clusterpb.Service) *clusterpb.Service {
	return credential.Redact(without(svc, "history"))
}

func trimNode(n *clusterpb.Node) *clusterpb.Node { return without(n, "images") }

func trimTask(t *clusterpb.Task) *clusterpb.Task {
	full := t.GetSpec()
	t = without(t, "spec")
	t.Spec = &clusterpb.TaskSpec{Labels: full.GetLabels(), NamedPorts: full.GetNamedPorts()}
	for _, c := range full.GetContainers() {
		t.Spec.Containers = append(t.Spec.Containers, &clusterpb.ContainerSpec{Name: c.GetName(), Image: c.GetImage(), Role: c.GetRole()})
	}
	return t
}

// without returns a shallow copy of m without the given field.
func without[M proto.Message](m M, field protoreflect.Name) M {
	rest := m.ProtoReflect().New()
	for f, v := range m.ProtoReflect().Range {
		if f.Name() != field {
			rest.Set(f, v)
		}
	}
	return rest.Interface().(M) //nolint:forcetypeassert // New returns the type of m
}
