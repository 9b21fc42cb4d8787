package forward

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/muster/muster/dispatcher/rpcerror"
	"github.com/muster/muster/proto/call"
)

// leaderChanged is the usual reason for an aborted call to the leader.
const leaderChanged = "the leader changes"

// Director returns the connection on which to forward a call.
type Director func(ctx context.Context) (*grpc.ClientConn, error)

// Handler forwards every call on the connection that direct returns. Use it with grpc.UnknownServiceHandler. It
// returns the responding server's error unchanged, with one exception. If the call is canceled but not by its caller,
// the responding manager is no longer the leader. Handler reports such a cancellation as Unavailable, so that the
// caller may retry. An idempotent call is retried on the new leader automatically.
//
// A method that the leader does not serve is not forwarded and returns NotImplemented.
func Handler(direct Director, successor Successor) grpc.StreamHandler {
	return func(_ any, in grpc.ServerStream) error {
		method, ok := grpc.Method(in.Context())
		if !ok {
			return fmt.Errorf("a call without a method: %w", errdefs.ErrInvalidArgument)
		}
		rule, _ := call.Lookup(method)
		if !rule.Leader {
			return fmt.Errorf("this node does not serve %s: %w", method, errdefs.ErrNotImplemented)
		}
		conn, err := direct(in.Context())
		if err != nil {
			return err
		}
		if replayable(in.Context(), rule) {
			return replay(in.Context(), in, conn, method, successor)
		}
		return proxy(in.Context(), in, conn, method, leaderChanged)
	}
}

// proxy forwards the incoming call on conn. If the remote server cancels the call, the error quotes the "usually"
// argument as the most likely cause.
func proxy(ctx context.Context, in grpc.ServerStream, conn *grpc.ClientConn, method, usually string) error {
	outgoing, err := call.Forward(ctx)
	if err != nil {
		return err
	}
	// Canceling this context stops the outgoing stream and its goroutine.
	ctx, cancel := context.WithCancel(outgoing)
	defer cancel()
	desc := &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}
	out, err := conn.NewStream(ctx, desc, method, grpc.ForceCodecV2(Codec()))
	if err == nil {
		err = pipe(in, out)
	}
	return unavailableIfAborted(in, err, usually)
}

// unavailableIfAborted converts a cancellation that the caller did not request to Unavailable.
func unavailableIfAborted(in grpc.ServerStream, err error, usually string) error {
	if status.Code(err) == codes.Canceled && in.Context().Err() == nil {
		message := fmt.Sprintf("the call was interrupted, which usually happens when %s: %s", usually, status.Convert(err).Message())
		return rpcerror.ToWire(errdefs.ErrUnavailable.WithMessage(message))
	}
	return err
}

// pipe copies in both directions until the server side has finished.
func pipe(in grpc.ServerStream, out grpc.ClientStream) error {
	sent := make(chan error, 1)
	go func() { sent <- upstream(in, out) }()
	err := downstream(in, out)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	// The sender exits when the caller has sent everything, or when gRPC cancels the handler's context on return. Do
	// not wait for the sender: a caller may keep its side open after the response is complete.
	select {
	case sendErr := <-sent:
		if err == nil {
			err = sendErr
		}
	default:
	}
	return err
}

func upstream(in grpc.ServerStream, out grpc.ClientStream) error {
	for {
		var f frame
		err := in.RecvMsg(&f)
		if errors.Is(err, io.EOF) {
			return out.CloseSend()
		}
		if err != nil {
			return nil //nolint:nilerr // the caller disconnected; downstream reports the error
		}
		err = out.SendMsg(&f)
		f.data.Free()
		if err != nil {
			return nil //nolint:nilerr // downstream receives the actual error
		}
	}
}

func downstream(in grpc.ServerStream, out grpc.ClientStream) error {
	for {
		var f frame
		if err := out.RecvMsg(&f); err != nil {
			in.SetTrailer(out.Trailer())
			return err
		}
		err := in.SendMsg(&f)
		f.data.Free()
		if err != nil {
			return err
		}
	}
}
