package legacy

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/rollout"
)

// adapt adjusts a request after its translation to the current schema, so that it has the same effect as the old
// request. An update is merged into the stored spec, and is made conditional on the version of that spec.
func adapt(ctx context.Context, conn *grpc.ClientConn, request proto.Message, old protoreflect.Message) error {
	switch r := request.(type) {
	case *controlpb.CreateServiceRequest:
		r.Resolve = resolveMode(old)
	case *controlpb.UpdateServiceRequest:
		svc, err := getService(ctx, conn, r.GetService())
		if err != nil {
			return err
		}
		r.Resolve, r.Force = resolveMode(old), get(old, "spec.task.force_update").Uint() != svc.GetRestarts()
		r.Version = cmp.Or(r.GetVersion(), svc.GetVersion())
		return mergeSpec(&r.Spec, svc)
	case *controlpb.UpdateNodeRequest:
		stored, err := controlpb.NewNodeServiceClient(conn).GetNode(ctx, &controlpb.GetNodeRequest{Node: r.GetNode()})
		if err != nil {
			return err
		}
		r.Version = cmp.Or(r.GetVersion(), stored.GetNode().GetNode().GetVersion())
		return mergeSpec(&r.Spec, stored.GetNode().GetNode())
	case *controlpb.UpdateClusterRequest:
		stored, err := controlpb.NewClusterServiceClient(conn).GetCluster(ctx, &controlpb.GetClusterRequest{})
		if err != nil {
			return err
		}
		r.Version = cmp.Or(r.GetVersion(), stored.GetCluster().GetVersion())
		return mergeSpec(&r.Spec, stored.GetCluster())
	case *controlpb.RollbackServiceRequest:
		svc, err := getService(ctx, conn, r.GetService())
		// Unless the request names a target, roll back to the previous spec, even if only the scale changed. This
		// matches the old release. If the previous spec was itself rolled back, leave r.To unset, so that the current
		// API chooses the target.
		if n := len(svc.GetHistory()); n > 0 && svc.GetHistory()[n-1].GetOutcome() != clusterpb.SpecRecord_OUTCOME_ROLLED_BACK {
			r.To = cmp.Or(r.GetTo(), svc.GetHistory()[n-1].GetNumber())
		}
		return err
	}
	return nil
}

func resolveMode(old protoreflect.Message) controlpb.ResolveImages {
	if get(old, "no_resolve_image").Bool() {
		return controlpb.ResolveImages_RESOLVE_IMAGES_NEVER
	}
	return controlpb.ResolveImages_RESOLVE_IMAGES_ALWAYS
}

func getService(ctx context.Context, conn *grpc.ClientConn, name string) (*clusterpb.Service, error) {
	response, err := controlpb.NewServiceServiceClient(conn).GetService(ctx, &controlpb.GetServiceRequest{Service: name})
	return response.GetService(), err
}

// mergeSpec merges the spec that the old client sent into the spec of a stored object, and replaces
// *spec with the result.
func mergeSpec[S proto.Message](spec *S, object proto.Message) error {
	sent := (*spec).ProtoReflect()
	if !sent.IsValid() {
		return nil // the request has no spec, so the current API will reject it
	}
	old := newOld(object.ProtoReflect().Descriptor().FullName())
	downgrade(old, proto.Clone(object))
	seen := upgrade(object.ProtoReflect().New().Interface(), old)
	parent, field := find(object.ProtoReflect(), "spec")
	stored := parent.Mutable(field).Message()
	*spec, _ = stored.Interface().(S)
	return merge(stored, get(seen.ProtoReflect(), "spec").Message(), sent)
}

// follower turns the changes that FollowService streams into the complete states that the
// old client expects.
type follower struct {
	tasks    map[string]*clusterpb.Task
	progress []*clusterpb.SlotUpdate
	// history is the service's history at the service version that f.version holds.
	history []*clusterpb.SpecRecord
	version uint64
}

func (f *follower) apply(change *controlpb.FollowServiceResponse) {
	if f.tasks == nil {
		f.tasks = make(map[string]*clusterpb.Task)
	}
	for _, id := range change.GetRemoved() {
		delete(f.tasks, id)
	}
	for _, t := range change.GetTasks() {
		f.tasks[t.GetId()] = t
	}
	f.progress = rollout.Merge(f.progress, change.GetProgress(), change.GetDropped())
}

// fill turns a change into a complete state by adding the parts that the stream omits.
func (f *follower) fill(ctx context.Context, conn *grpc.ClientConn, change *controlpb.FollowServiceResponse) error {
	change.Tasks = slices.SortedFunc(maps.Values(f.tasks), func(a, b *clusterpb.Task) int { return cmp.Compare(a.GetId(), b.GetId()) })
	svc := change.GetService()
	if svc == nil {
		return nil
	}
	if svc.GetVersion() != f.version {
		full, err := getService(ctx, conn, svc.GetId())
		if err != nil && status.Code(err) != codes.NotFound { // if the service was removed, the stream reports that
			return err
		}
		f.history, f.version = full.GetHistory(), svc.GetVersion()
	}
	if svc.History = f.history; svc.GetUpdate() != nil {
		svc.Update.Progress = f.progress
	}
	return nil
}
