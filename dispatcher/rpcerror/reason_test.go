package rpcerror_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/muster/muster/dispatcher/rpcerror"
	capb "github.com/muster/muster/proto/ca/v1"
	"github.com/muster/muster/proto/call"
)

// peer is a server that fails every call with err.
type peer struct {
	capb.UnimplementedCAServiceServer
	err error
}

func (p peer) GetRootCA(context.Context, *capb.GetRootCARequest) (*capb.GetRootCAResponse, error) {
	return nil, p.err
}

// hop describes a server and its client.
type hop struct {
	// old makes the server send no details, like release 08fe4ff7.
	old bool
	// raw makes the client return the status untranslated, like a forwarding manager.
	raw    bool
	stream bool
}

// call serves one call that fails with cause, and returns the client's error.
func (h hop) call(t *testing.T, cause error) error {
	t.Helper()
	serverOptions := rpcerror.ServerOptions()
	if h.old {
		s := status.Convert(rpcerror.ToWire(cause))
		serverOptions, cause = nil, status.Error(s.Code(), s.Message())
	}
	l := bufconn.Listen(1 << 16)
	srv := grpc.NewServer(append(serverOptions, grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error { return cause }))...)
	capb.RegisterCAServiceServer(srv, peer{err: cause})
	go func() { _ = srv.Serve(l) }()
	defer srv.Stop()

	options := []grpc.DialOption{
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithMaxHeaderListSize(8 << 10),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }),
	}
	if !h.raw {
		options = append(options, rpcerror.DialOptions()...)
	}
	conn, err := grpc.NewClient("passthrough:///x", options...)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if !h.stream {
		_, err := capb.NewCAServiceClient(conn).GetRootCA(t.Context(), &capb.GetRootCARequest{})
		return err
	}
	stream, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true}, "/test.Service/Stream")
	if err != nil {
		t.Fatal(err)
	}
	return stream.RecvMsg(&capb.GetRootCAResponse{})
}

// The routes list their hops from the origin of the error to the client.
var (
	currentRoutes = [][]hop{{{}}, {{stream: true}}, {{}, {}}, {{raw: true}, {}}, {{raw: true, stream: true}, {stream: true}}}
	oldRoutes     = [][]hop{{{old: true}}, {{old: true, stream: true}}, {{old: true}, {}}, {{old: true, raw: true}, {}}, {{raw: true}, {old: true}}}
)

// checkRoutes checks that an error arrives with its kind and message, and with the given reason.
func checkRoutes(t *testing.T, routes [][]hop, sent error, reason call.Reason, subject string) {
	t.Helper()
	for _, route := range routes {
		got := sent
		for _, h := range route {
			got = h.call(t, got)
		}
		if call.ReasonOf(got) != reason || call.SubjectOf(got) != subject || !errors.Is(got, errdefs.Resolve(sent)) || got.Error() != sent.Error() {
			t.Errorf("%+v: got %q (%v), reason %q, subject %q; want %q, %q, %q",
				route, got, errdefs.Resolve(got), call.ReasonOf(got), call.SubjectOf(got), sent, reason, subject)
		}
	}
}

func TestReasons(t *testing.T) {
	for _, tt := range []struct {
		err     error
		reason  call.Reason
		subject string
	}{
		{call.ErrNoCluster(), call.ReasonNoCluster, ""},
		{call.ErrOnWorker("m1", errdefs.ErrFailedPrecondition), call.ReasonOnWorker, ""},
		{call.ErrNoLeader(), call.ReasonNoLeader, ""},
		{call.ErrNameTaken("volume", "data"), call.ReasonNameTaken, "volume data"},
		{call.ErrLocked(), call.ReasonLocked, ""},
		{call.ErrHalted("it has diverged"), call.ReasonHalted, ""},
		{call.ErrUnknownMethod(t.Context(), "/a.B/C", "1"), call.ReasonUnknownMethod, ""},
		// These texts are from release 08fe4ff7.
		{errdefs.ErrPermissionDenied.WithMessage("/a.B/C is for nobody, not for root"), call.ReasonUnknownMethod, ""},
		{errdefs.ErrInvalidArgument.WithMessage(`request id "r" was used already, for another request: use a new one for each`), call.ReasonRequestIDReused, ""},
		{errdefs.ErrNotFound.WithMessage(`service web: image "shop:1": no node holds it and docker.io does not have it`), call.ReasonImageUnresolved, "shop:1"},
		{errdefs.ErrNotFound.WithMessage(`image "shop:2": no node has it and docker.io does not have it`), call.ReasonImageUnresolved, "shop:2"},
		{errdefs.ErrFailedPrecondition.WithMessage(`image "shop": only worker w1 holds an image of that name`), call.ReasonImageUnresolved, "shop"},
	} {
		t.Run(string(tt.reason), func(t *testing.T) {
			sent := tt.err
			if call.ReasonOf(sent) == "" {
				sent = call.WithSubject(sent, tt.reason, tt.subject)
			}
			sent = fmt.Errorf("list: %w", sent)
			checkRoutes(t, currentRoutes, sent, tt.reason, tt.subject)
			checkRoutes(t, oldRoutes, sent, tt.reason, tt.subject)

			imitation := fmt.Errorf("label %s: %w", sent.Error(), errdefs.Resolve(sent))
			checkRoutes(t, currentRoutes, imitation, "", "")
			checkRoutes(t, currentRoutes, call.WithReason(imitation, "FROM_A_LATER_RELEASE"), "FROM_A_LATER_RELEASE", "")
			if reason := call.ReasonOf(rpcerror.FromWire(imitation)); reason != "" {
				t.Errorf("a local error got the reason %s", reason)
			}
		})
	}
}

func TestTextDoesNotChangeTheKind(t *testing.T) {
	certificate := rpcerror.FromWire(status.Error(codes.Unavailable, "remote error: tls: bad certificate"))
	checkRoutes(t, currentRoutes, errdefs.ErrUnavailable.WithMessage("label "+certificate.Error()), "", "")
	checkRoutes(t, currentRoutes, errdefs.ErrFailedPrecondition.WithMessage("open a: conflict"), "", "")
	checkRoutes(t, currentRoutes, errdefs.ErrFailedPrecondition.WithMessage("open a: not modified"), "", "")
}

func TestRejectedForwarderCertificateIsPermissionDenied(t *testing.T) {
	if err := (hop{}).call(t, status.Error(codes.Unavailable, "remote error: tls: bad certificate")); !errdefs.IsPermissionDenied(err) {
		t.Errorf("got %v, want PermissionDenied", err)
	}
}

// TestErrorInfo checks the format that clients in other languages read, with the longest message.
func TestErrorInfo(t *testing.T) {
	long := errdefs.ErrNotFound.WithMessage(strings.Repeat("x", 1<<20))
	for want, sent := range map[string]error{
		"muster UNSPECIFIED map[]":                  long,
		"muster IMAGE_UNRESOLVED map[subject:shop]": call.WithSubject(long, call.ReasonImageUnresolved, "shop"),
	} {
		s := status.Convert(hop{raw: true}.call(t, sent))
		if s.Code() != codes.NotFound || len(s.Details()) != 1 {
			t.Fatalf("got %.200s with details %v", s, s.Details())
		}
		info := s.Details()[0].(*errdetails.ErrorInfo)
		if got := fmt.Sprintf("%s %s %v", info.GetDomain(), info.GetReason(), info.GetMetadata()); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestErrorInfoOfAnotherDomain(t *testing.T) {
	s, err := status.New(codes.FailedPrecondition, call.ErrLocked().Error()).WithDetails(&errdetails.ErrorInfo{Domain: "example.com", Reason: "LOCKED"})
	if err != nil {
		t.Fatal(err)
	}
	if reason := call.ReasonOf(rpcerror.FromWire(s.Err())); reason != "" {
		t.Errorf("got the reason %s", reason)
	}
}

func TestPartsTravelWithTheError(t *testing.T) {
	join := func(parts []call.Part) error {
		var messages []string
		for _, p := range parts {
			messages = append(messages, p.Message)
		}
		return call.WithParts(errdefs.ErrInvalidArgument.WithMessage(strings.Join(messages, "; ")), parts)
	}
	short := []call.Part{
		{Service: "a", Message: `service a: invalid label "; service b: é"`},
		{Service: "b", Reason: call.ReasonImageUnresolved, Message: "service b: no image; check the name"},
		{Service: "c", Message: "service c: no port"},
	}
	long := slices.Repeat([]call.Part{{Service: strings.Repeat("s", 63), Reason: call.ReasonImageUnresolved, Message: strings.Repeat("x", 500)}}, 8)
	for _, route := range currentRoutes {
		got, truncated := join(short), join(long)
		for _, h := range route {
			got, truncated = h.call(t, got), h.call(t, truncated)
		}
		if parts := call.PartsOf(got); !slices.Equal(parts, short) {
			t.Errorf("%+v: the parts are %q", route, parts)
		}
		if parts := call.PartsOf(truncated); len(parts) < 4 || parts[0] != long[0] {
			t.Errorf("%+v: the parts of a long message are %q", route, parts)
		}
	}
}
