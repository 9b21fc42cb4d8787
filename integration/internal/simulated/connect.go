package simulated

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/encoding"
	grpcproto "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/daemon/connect"
	"github.com/muster/muster/dispatcher/mtls"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// concurrentHandshakes limits the TLS handshakes of all workers. Unlike real workers, simulated workers share their
// CPUs, and thousands of concurrent handshakes would all time out in this process.
const concurrentHandshakes = 64

// connect opens the connection for a session, and waits for the result of its handshake.
func (n *node) connect(ctx context.Context, addr string) (*grpc.ClientConn, error) {
	if err := n.cluster.handshakes.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer n.cluster.handshakes.Release(1)
	connector := connect.Connector{Dial: n.dial, Credentials: func() *mtls.Credentials { return n.credentials }}
	codec := encoding.GetCodecV2(grpcproto.Name)
	if !n.decodesMesh {
		codec = meshSkipper{codec}
	}
	conn, err := connector.Session(addr, grpc.WithDefaultCallOptions(grpc.ForceCodecV2(codec)))
	if err != nil {
		return nil, err
	}
	conn.Connect()
	conn.WaitForStateChange(ctx, connectivity.Idle)
	conn.WaitForStateChange(ctx, connectivity.Connecting)
	return conn, nil
}

// meshSkipper decodes a session's responses without the peers, ports and services.
type meshSkipper struct{ encoding.CodecV2 }

// Unmarshal implements [encoding.CodecV2].
func (c meshSkipper) Unmarshal(data mem.BufferSlice, v any) error {
	response, assignments := v.(*dispatchpb.SessionResponse), new(dispatchpb.Assignments)
	buffer := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer buffer.Free()
	kind, _, tagSize := protowire.ConsumeTag(buffer.ReadOnlyData())
	if kind != response.ProtoReflect().Descriptor().Fields().ByName("assignments").Number() {
		return c.CodecV2.Unmarshal(data, v)
	}
	schema := assignments.ProtoReflect().Descriptor().Fields()
	skipped := []protowire.Number{schema.ByName("peers").Number(), schema.ByName("ports").Number(), schema.ByName("services").Number()}
	var kept []byte
	for fields, _ := protowire.ConsumeBytes(buffer.ReadOnlyData()[tagSize:]); len(fields) > 0; {
		number, _, size := protowire.ConsumeField(fields)
		if size < 0 {
			return protowire.ParseError(size)
		}
		if !slices.Contains(skipped, number) {
			kept = append(kept, fields[:size]...)
		}
		fields = fields[size:]
	}
	response.Kind = &dispatchpb.SessionResponse_Assignments{Assignments: assignments}
	return proto.Unmarshal(kept, assignments)
}
