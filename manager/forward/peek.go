package forward

import (
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// peekedStream is a stream whose first message has been received already.
type peekedStream struct {
	grpc.ServerStream
	first *frame // nil once it has been passed on
}

// peek returns the first request of a call, and a stream that still delivers that request.
func peek(in grpc.ServerStream, method protoreflect.MethodDescriptor) (proto.Message, grpc.ServerStream, error) {
	request, err := newMessage(method.Input())
	if err != nil {
		return nil, nil, err
	}
	first := new(frame)
	if err := in.RecvMsg(first); err != nil {
		return nil, nil, err
	}
	return request, &peekedStream{in, first}, recode(first, request)
}

// RecvMsg implements grpc.ServerStream.
func (p *peekedStream) RecvMsg(to any) error {
	first := p.first
	if first == nil {
		return p.ServerStream.RecvMsg(to)
	}
	p.first = nil
	defer first.data.Free()
	return recode(first, to)
}
