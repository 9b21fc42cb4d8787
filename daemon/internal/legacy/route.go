package legacy

import (
	"context"
	"errors"
	"io"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/muster/muster/proto/call"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// route pairs a method of the old release with its replacement, which is the current method of the same name.
type route struct{ old, current protoreflect.MethodDescriptor }

// routeOf returns the route of a method that only the old release has.
func routeOf(fullMethod string) (route, bool) {
	service, name, _ := strings.Cut(strings.TrimPrefix(fullMethod, "/"), "/")
	split := service == "control.v1.ControlService" || service == "logs.v1.LogsService" || service == "node.v1.LocalService"
	if !split || call.Describe(fullMethod) != nil {
		return route{}, false
	}
	d, _ := schema().FindDescriptorByName(protoreflect.FullName(service + "." + name))
	old, _ := d.(protoreflect.MethodDescriptor)
	current := successor(name)
	return route{old, current}, old != nil && current != nil
}

// successor finds a method by name in the current gRPC services, which replaced the old release's services.
func successor(name string) protoreflect.MethodDescriptor {
	for noun := range strings.FieldsSeq("Cluster Node Service Task Image Log") {
		if method := call.Describe("/control.v1." + noun + "Service/" + name); method != nil {
			return method
		}
	}
	return nil
}

// serve handles one call from the old client by calling the current API on conn.
func (r route) serve(ctx context.Context, conn *grpc.ClientConn, in grpc.ServerStream) error {
	if r.old.IsStreamingClient() {
		return r.upload(ctx, conn, in)
	}
	old := dynamicpb.NewMessage(r.old.Input())
	if err := in.RecvMsg(old); err != nil {
		return err
	}
	if r.old.Name() == "GetJoinToken" && get(old, "rotate").Bool() {
		r.current = successor("RotateJoinToken")
	}
	request := upgrade(newCurrent(r.current.Input()), old)
	if err := adapt(ctx, conn, request, old); err != nil {
		return err
	}
	if !r.old.IsStreamingServer() {
		return r.unary(ctx, conn, in, request)
	}
	out, err := r.open(ctx, conn)
	if err != nil {
		return err
	}
	_ = out.SendMsg(request) // RecvMsg returns the cause of a failure
	_ = out.CloseSend()
	return r.download(ctx, conn, in, out)
}

// unary sends one response, which contains all pages of a list.
func (r route) unary(ctx context.Context, conn *grpc.ClientConn, in grpc.ServerStream, request proto.Message) error {
	old := dynamicpb.NewMessage(r.old.Output())
	for {
		response := newCurrent(r.current.Output())
		if err := conn.Invoke(ctx, r.path(), request, response); err != nil {
			return err
		}
		downgrade(old, response)
		page, ok := response.(interface{ GetNextPageToken() string })
		if !ok || page.GetNextPageToken() == "" {
			return in.SendMsg(old)
		}
		m, token := create(request.ProtoReflect(), "page_token")
		m.Set(token, protoreflect.ValueOfString(page.GetNextPageToken()))
	}
}

// upload relays a call that streams in both directions.
func (r route) upload(ctx context.Context, conn *grpc.ClientConn, in grpc.ServerStream) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	out, err := r.open(ctx, conn)
	if err != nil {
		return err
	}
	go func() {
		for {
			old := dynamicpb.NewMessage(r.old.Input())
			switch err := in.RecvMsg(old); {
			case errors.Is(err, io.EOF):
				_ = out.CloseSend()
				return
			case err != nil:
				cancel() // abort the call, so that a truncated upload does not look complete
				return
			case out.SendMsg(upgrade(newCurrent(r.current.Input()), old)) != nil:
				return // route.download receives the cause of the failure
			}
		}
	}()
	return r.download(ctx, conn, in, out)
}

// download relays the responses of a stream.
func (r route) download(ctx context.Context, conn *grpc.ClientConn, in grpc.ServerStream, out grpc.ClientStream) error {
	var followed follower
	for {
		response := newCurrent(r.current.Output())
		if err := out.RecvMsg(response); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if change, ok := response.(*controlpb.FollowServiceResponse); ok {
			if followed.apply(change); change.GetMore() {
				continue
			}
			if err := followed.fill(ctx, conn, change); err != nil {
				return err
			}
		}
		old := dynamicpb.NewMessage(r.old.Output())
		downgrade(old, response)
		if err := in.SendMsg(old); err != nil {
			return err
		}
	}
}

func (r route) open(ctx context.Context, conn *grpc.ClientConn) (grpc.ClientStream, error) {
	return conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: r.current.IsStreamingClient()}, r.path())
}

func (r route) path() string {
	return "/" + string(r.current.Parent().FullName()) + "/" + string(r.current.Name())
}

// newCurrent returns an empty message of the current schema.
func newCurrent(d protoreflect.MessageDescriptor) proto.Message {
	t, err := protoregistry.GlobalTypes.FindMessageByName(d.FullName())
	if err != nil {
		panic(err) // cannot happen: d describes a registered message type
	}
	return t.New().Interface()
}
