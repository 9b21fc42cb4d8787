package mtls

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	_ "github.com/muster/muster/proto/ca/v1" // the methods below, and their rules
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	_ "github.com/muster/muster/proto/control/v1"
	_ "github.com/muster/muster/proto/dispatch/v1"
	_ "github.com/muster/muster/proto/member/v1"
)

const (
	worker  = clusterpb.NodeRole_NODE_ROLE_WORKER
	manager = clusterpb.NodeRole_NODE_ROLE_MANAGER

	getRootCA  = "/ca.v1.CAService/GetRootCA"
	listNodes  = "/control.v1.NodeService/ListNodes"
	session    = "/dispatch.v1.DispatcherService/Session"
	drain      = "/member.v1.MemberService/Drain"
	addManager = "/member.v1.MemberService/AddManager"
	loadImage  = "/control.v1.ImageService/LoadImage"
)

func gate() Gate {
	return Gate{Standing: func(id string, kind call.Callers) (call.Callers, error) {
		switch {
		case id == "gone":
			return 0, call.ErrRemoved(id)
		case id == "reader":
			return kind | call.Reader, nil
		case id == "demoted" && kind == call.Manager:
			return call.Worker, nil
		}
		return kind, nil
	}}
}

func TestGate(t *testing.T) {
	now := time.Now()
	anonymous := withInfo(t, credentials.TLSInfo{})
	local := withInfo(t, LocalInfo{})

	tests := map[string]struct {
		caller context.Context
		method string
		want   string // "" when allowed
	}{
		"anyone: anonymous":            {anonymous, getRootCA, ""},
		"anyone: local":                {local, getRootCA, ""},
		"anyone: worker":               {node(t, "w1", worker, now), getRootCA, ""},
		"users: local":                 {local, listNodes, ""},
		"users: manager":               {node(t, "m1", manager, now), listNodes, ""},
		"users: worker":                {node(t, "w1", worker, now), listNodes, "is for managers, the local socket and workers with read access, not for worker w1"},
		"readers: granted":             {node(t, "reader", worker, now), listNodes, ""},
		"readers: manager-only method": {node(t, "reader", worker, now), addManager, "not for worker reader"},
		"users: anonymous":             {anonymous, listNodes, "not for a caller without a certificate"},
		"nodes: worker":                {node(t, "w1", worker, now), session, ""},
		"nodes: local":                 {local, session, "is for workers and managers, not for a caller on the local socket"},
		"managers: worker":             {node(t, "w1", worker, now), addManager, "is for managers, not for worker w1"},
		"managers: manager":            {node(t, "m1", manager, now), addManager, ""},
		"root: local":                  {local, loadImage, ""},
		"root: manager":                {node(t, "m1", manager, now), loadImage, "is for the local socket, not for manager m1"},
		"no rule":                      {node(t, "m1", manager, now), "/ca.v1.CAService/Other", "is for nobody"},
		"no such service":              {local, "/x", "is for nobody"},
		"no name":                      {local, "", "is for nobody"},
		"a service":                    {local, "/ca.v1.CAService", "is for nobody"},
		"demoted":                      {node(t, "demoted", manager, now), listNodes, "not for worker demoted"},
		"demoted, as a worker":         {node(t, "demoted", manager, now), session, ""},
		"removed":                      {node(t, "gone", worker, now), getRootCA, "node gone was removed"},
		"expired while open":           {node(t, "w1", worker, now.Add(-48*time.Hour)), getRootCA, "w1 expired on"},
		"a foreign certificate":        {withCertificate(t, &x509.Certificate{}), getRootCA, "is not a muster node certificate"},
		"no peer in the context":       {t.Context(), listNodes, "not for a caller without a certificate"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := gate().enter(tt.caller, tt.method, now)
			checkRejection(t, err, tt.want)
		})
	}
}

func checkRejection(t *testing.T, err error, want string) {
	t.Helper()
	switch {
	case want == "" && err != nil:
		t.Errorf("unexpected error: %v", err)
	case want != "" && (!errdefs.IsPermissionDenied(err) && !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), want)):
		t.Errorf("got %v, want a rejection containing %q", err, want)
	}
}

// TestHandlersReceiveCallerIdentity checks that unary and streaming handlers receive the caller's identity.
func TestHandlersReceiveCallerIdentity(t *testing.T) {
	issued := time.Now().Truncate(time.Second)
	w1 := principal("w1", call.Worker, issued)
	tests := map[string]struct {
		ctx  context.Context
		want call.Principal
	}{
		"worker":    {node(t, "w1", worker, issued), w1},
		"local":     {withInfo(t, LocalInfo{}), call.Principal{Kind: call.Local}},
		"anonymous": {withInfo(t, credentials.TLSInfo{}), call.Principal{Kind: call.Anonymous}},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			ctx, err := gate().enter(tt.ctx, getRootCA, issued)
			if err != nil || call.From(ctx) != tt.want {
				t.Errorf("the caller is %+v, %v; want %+v", call.From(ctx), err, tt.want)
			}
			s := enteredStream{ctx: ctx}
			if call.From(grpc.ServerStream(s).Context()) != tt.want {
				t.Error("the stream context has the wrong caller")
			}
		})
	}
}

// TestForwardedCalls covers forwarded calls, whose metadata names another caller.
func TestForwardedCalls(t *testing.T) {
	now := time.Now().UTC().Truncate(time.Second)
	later := now.Add(time.Hour)
	claim := func(p call.Principal) []string {
		ctx, err := call.Forward(call.NewContext(t.Context(), p))
		if err != nil {
			t.Fatal(err)
		}
		md, _ := metadata.FromOutgoingContext(ctx)
		return md.Get(principalKey)
	}
	root := call.Principal{Kind: call.Local, NodeID: "m2", ClusterID: "c1"}
	w2 := call.Principal{Kind: call.Worker, NodeID: "w2", ClusterID: "c1", Expires: later}
	expired, gone, foreign := w2, w2, w2
	expired.Expires, gone.NodeID, foreign.ClusterID = now.Add(-time.Minute), "gone", "c2"
	goneRoot := root
	goneRoot.NodeID = "gone"
	m1, w1 := node(t, "m1", manager, now), node(t, "w1", worker, now)

	tests := map[string]struct {
		peer    context.Context
		method  string
		claims  []string
		want    call.Principal // the handler's caller, unless rejected
		wantErr string
	}{
		"manager forwards for local root":           {m1, listNodes, claim(root), root, ""},
		"manager forwards for a worker":             {m1, drain, claim(w2), w2, ""},
		"manager forwards for a joining node":       {m1, getRootCA, claim(call.Principal{Kind: call.Anonymous}), call.Principal{Kind: call.Anonymous}, ""},
		"unauthorized caller":                       {m1, listNodes, claim(w2), call.Principal{}, "is for managers, the local socket and workers with read access, not for worker w2"},
		"unauthorized caller, authorized forwarder": {m1, addManager, claim(w2), call.Principal{}, "is for managers, not for worker w2"},
		"removed caller":                            {m1, drain, claim(gone), call.Principal{}, "node gone was removed"},
		"root on a removed node":                    {m1, listNodes, claim(goneRoot), call.Principal{}, "node gone was removed"},
		"expired caller":                            {m1, drain, claim(expired), call.Principal{}, "w2 expired on"},
		"caller from another cluster":               {m1, drain, claim(foreign), call.Principal{}, "belongs to another cluster"},
		"two principals":                            {m1, drain, append(claim(w2), claim(root)...), call.Principal{}, "has 2 principals"},
		"malformed principal":                       {m1, drain, []string{"\xff\xff"}, call.Principal{}, "forwarded by manager m1: principal"},
		"empty principal":                           {m1, drain, []string{""}, call.Principal{}, "has no identity"},
		"oversized principal":                       {m1, drain, []string{strings.Repeat("x", 1<<20)}, call.Principal{}, "at most 1024 are allowed"},
		"method that is never forwarded":            {m1, session, claim(w2), principal("m1", call.Manager, now), ""},
		"a worker claims to be root":                {w1, listNodes, claim(root), call.Principal{}, "not for worker w1"},
		"worker claims to be another node":          {w1, drain, claim(w2), principal("w1", call.Worker, now), ""},
		"worker claims two principals":              {w1, drain, append(claim(w2), claim(w2)...), principal("w1", call.Worker, now), ""},
		"root claims to be another node":            {withInfo(t, LocalInfo{}), listNodes, claim(w2), call.Principal{Kind: call.Local}, ""},
		"anonymous caller claims to be root":        {withInfo(t, credentials.TLSInfo{}), listNodes, claim(root), call.Principal{}, "not for a caller without a certificate"},
		"removed forwarder":                         {node(t, "gone", manager, now), listNodes, claim(root), call.Principal{}, "node gone was removed"},
		"expired forwarder":                         {node(t, "m1", manager, now.Add(-48*time.Hour)), listNodes, claim(root), call.Principal{}, "m1 expired on"},
		"unknown method":                            {m1, "/control.v1.NodeService/Other", claim(root), call.Principal{}, "is for nobody"},
		"manager forwards its own call":             {m1, listNodes, claim(principal("m1", call.Manager, now)), principal("m1", call.Manager, now), ""},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			ctx := metadata.NewIncomingContext(tt.peer, metadata.MD{principalKey: tt.claims, "other": {"kept"}})
			ctx, err := gate().enter(ctx, tt.method, now)
			checkRejection(t, err, tt.wantErr)
			if err != nil {
				return
			}
			if got := call.From(ctx); got != tt.want {
				t.Errorf("the caller is %+v, want %+v", got, tt.want)
			}
			forwarded, _ := call.Forwarded(ctx)
			if call.IsForwarded(ctx) && forwarded != tt.want {
				t.Errorf("the forwarded identity %+v was left in the metadata", forwarded)
			}
			if md, _ := metadata.FromIncomingContext(ctx); len(md.Get("other")) != 1 {
				t.Error("other metadata is lost")
			}
		})
	}
}

// TestCallForwardedByDemotedManager has a demoted manager forward a worker's drain request. The call must be rejected.
// If the demoted manager were treated as the caller, the wrong node would be drained.
func TestCallForwardedByDemotedManager(t *testing.T) {
	now := time.Now()
	out, err := call.Forward(call.NewContext(t.Context(), principal("w1", call.Worker, now)))
	if err != nil {
		t.Fatal(err)
	}
	md, _ := metadata.FromOutgoingContext(out)
	if _, err := gate().enter(metadata.NewIncomingContext(node(t, "demoted", manager, now), md), drain, now); !errdefs.IsUnavailable(err) {
		t.Errorf("got %v, want an unavailable error", err)
	}
}

// principalKey is hard-coded because it is part of the wire protocol.
const principalKey = "muster-principal-bin"

func principal(id string, kind call.Callers, issued time.Time) call.Principal {
	return call.Principal{Kind: kind, NodeID: id, ClusterID: "c1", Expires: issued.Add(24 * time.Hour).UTC()}
}

func node(t *testing.T, id string, role clusterpb.NodeRole, issued time.Time) context.Context {
	t.Helper()
	return withCertificate(t, &x509.Certificate{
		Subject:   Identity{NodeID: id, ClusterID: "c1", Role: role}.Subject(),
		NotBefore: issued.Add(-time.Hour),
		NotAfter:  issued.Add(24 * time.Hour).UTC(),
	})
}

func withCertificate(t *testing.T, cert *x509.Certificate) context.Context {
	t.Helper()
	return withInfo(t, credentials.TLSInfo{State: tls.ConnectionState{PeerCertificates: []*x509.Certificate{cert}}})
}

func withInfo(t *testing.T, info credentials.AuthInfo) context.Context {
	t.Helper()
	return peer.NewContext(t.Context(), &peer.Peer{AuthInfo: info})
}
