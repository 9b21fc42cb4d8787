package listen

import (
	"context"
	"fmt"
	"log/slog"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/internal/repeat"
	"github.com/muster/muster/proto/call"
)

// LogRefusals makes a server log rejected calls, at most one line per [repeat.Every] for each address and status code.
// Pass the returned options to the server before any other interceptors.
func LogRefusals(log *slog.Logger) []grpc.ServerOption {
	var filter repeat.Filter
	note := func(ctx context.Context, method string, err error) error {
		if err == nil {
			return nil
		}
		s := status.Convert(err)
		peer, _ := mtls.PeerPrincipal(ctx)
		if !isRejection(s.Code(), peer.Kind) {
			return err
		}
		if skipped, ok := filter.Pass(call.Host(peer.Addr) + s.Code().String()); ok {
			log.WarnContext(ctx, "call refused", "addr", peer.Addr, "peer", peer.String(),
				"method", fmt.Sprintf("%.100s", method), "not_logged", skipped, "err", fmt.Sprintf("%.300s", s.Message()))
		}
		return err
	}
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
			resp, err := handler(ctx, req)
			return resp, note(ctx, info.FullMethod, err)
		}),
		grpc.ChainStreamInterceptor(func(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
			noted := func(err error) error { return note(ss.Context(), info.FullMethod, err) }
			return noted(handler(srv, rejectionLoggingStream{ss, noted}))
		}),
	}
}

// rejectionLoggingStream logs the rejection of an oversized message. gRPC sends that rejection to the client
// automatically, during RecvMsg.
type rejectionLoggingStream struct {
	grpc.ServerStream
	noted func(error) error
}

// RecvMsg implements grpc.ServerStream.
func (s rejectionLoggingStream) RecvMsg(m any) error { return s.noted(s.ServerStream.RecvMsg(m)) }

// isRejection reports whether an error is a rejection worth logging. Invalid requests from users are assumed to be
// typos and are not logged, even if a manager forwards them. Invalid requests from workers and anonymous peers are
// logged, because a working daemon never sends an invalid request of its own.
func isRejection(code codes.Code, peer call.Callers) bool {
	switch code {
	case codes.PermissionDenied, codes.Unauthenticated:
		return true
	case codes.InvalidArgument, codes.ResourceExhausted:
		return peer == call.Anonymous || peer == call.Worker
	default:
		return false
	}
}
