package forward

import (
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// decodingStream presents decoded messages instead of raw frames to a stream's interceptors. The interceptors can then
// enforce a user's scope before the call reaches a node. The node itself cannot enforce the scope, because it has no
// user data.
type decodingStream struct {
	grpc.ServerStream
	method protoreflect.MethodDescriptor
}

// RecvMsg implements grpc.ServerStream. It forwards exactly the message that the interceptors saw.
func (d decodingStream) RecvMsg(to any) error {
	m, err := newMessage(d.method.Input())
	if err != nil {
		return err
	}
	if err := d.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	return recode(m, to)
}

// SendMsg implements grpc.ServerStream.
func (d decodingStream) SendMsg(from any) error {
	m, err := newMessage(d.method.Output())
	if err != nil {
		return err
	}
	if err := recode(from, m); err != nil {
		return err
	}
	return d.ServerStream.SendMsg(m)
}

func newMessage(d protoreflect.MessageDescriptor) (proto.Message, error) {
	t, err := protoregistry.GlobalTypes.FindMessageByName(d.FullName())
	if err != nil {
		return nil, fmt.Errorf("message %s: %w", d.FullName(), err)
	}
	return t.New().Interface(), nil
}

// recode turns a frame into a message, or the reverse.
func recode(from, to any) error {
	data, err := Codec().Marshal(from)
	if err != nil {
		return err
	}
	defer data.Free()
	return Codec().Unmarshal(data, to)
}
