package event

import (
	"cmp"
	"context"

	"github.com/muster/muster/proto/call"
	eventspb "github.com/muster/muster/proto/events/v1"
)

type componentKey struct{}

// ByComponent returns a context whose proposals are attributed to a component of the leader, such
// as "scheduler".
func ByComponent(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, componentKey{}, name)
}

// OriginOf returns the actor in ctx: the component set by ByComponent, or else the caller being
// served. It returns nil if neither is known.
func OriginOf(ctx context.Context) *eventspb.Origin {
	if name, ok := ctx.Value(componentKey{}).(string); ok {
		return &eventspb.Origin{Component: name}
	}
	switch p := call.From(ctx); p.Kind {
	case call.Local:
		return &eventspb.Origin{User: cmp.Or(p.User, "root"), NodeId: p.NodeID} // only root can open the socket
	case call.Person:
		return &eventspb.Origin{User: p.User}
	case call.Manager, call.Worker:
		return &eventspb.Origin{NodeId: p.NodeID}
	default:
		return nil
	}
}
