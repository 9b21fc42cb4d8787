package main

import (
	"context"
	"testing"

	"github.com/moby/buildkit/util/network"
	"github.com/opencontainers/runtime-spec/specs-go"
	"google.golang.org/grpc"

	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

type leaseStream = grpc.ServerStreamingClient[standalonepb.LeaseNamespaceResponse]

// leaseRecorder grants every lease, and keeps its context.
type leaseRecorder struct {
	standalonepb.BridgeServiceClient
	grpc.ClientStream

	leases []context.Context
}

func (r *leaseRecorder) LeaseNamespace(ctx context.Context, _ *standalonepb.LeaseNamespaceRequest, _ ...grpc.CallOption) (leaseStream, error) {
	r.leases = append(r.leases, ctx)
	return r, nil
}

func (*leaseRecorder) Recv() (*standalonepb.LeaseNamespaceResponse, error) {
	return &standalonepb.LeaseNamespaceResponse{Netns: "/run/step"}, nil
}

func TestOnlyNamespacesOfTheDefaultBridgeAreReused(t *testing.T) {
	daemon := new(leaseRecorder)
	provider := &bridgeNetwork{bridges: daemon, spare: make(chan *leasedNamespace, spareNamespaces)}
	for _, name := range []string{"", "back", "", "back"} {
		ctx, endStep := context.WithCancel(context.WithValue(t.Context(), networkKey{}, name))
		ns, err := provider.New(ctx, "", network.NamespaceOptions{})
		endStep()
		if err != nil {
			t.Fatal(err)
		}
		if err := ns.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if len(daemon.leases) != 3 {
		t.Fatalf("got %d leases, want 3", len(daemon.leases))
	}
	for i, lease := range daemon.leases {
		if held := lease.Err() == nil; held != (i == 0) {
			t.Errorf("lease %d: held=%t, want only the first held", i, held)
		}
	}
}

func TestHostNetworkUsesTheHostsNameServers(t *testing.T) {
	s := &specs.Spec{
		Linux: &specs.Linux{Namespaces: []specs.LinuxNamespace{{Type: specs.NetworkNamespace}}},
		Mounts: []specs.Mount{
			{Destination: "/etc/hosts", Source: "hosts"}, {Destination: resolvConf, Source: "generated"}, {Destination: resolvConf, Source: "requested"},
		},
	}
	if err := (hostNetwork{}).Set(s); err != nil || len(s.Linux.Namespaces) > 0 {
		t.Errorf("got the namespaces %v, %v; want the host's", s.Linux.Namespaces, err)
	}
	for i, want := range []string{"hosts", resolvConf, "requested"} {
		if s.Mounts[i].Source != want {
			t.Errorf("mount %d has the source %s, want %s", i, s.Mounts[i].Source, want)
		}
	}
}
