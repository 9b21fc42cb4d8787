package dispatcher_test

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// TestDataPathAddressValidation checks that a data-path address never enters the mesh if it is invalid or belongs to
// another node, regardless of when the node reports it.
func TestDataPathAddressValidation(t *testing.T) {
	tests := map[string]struct {
		addr, wantErr string // wantErr is the expected error; empty if accepted
	}{
		"its own":                                 {"192.0.2.1", ""},
		"none yet":                                {"", ""},
		"address of a disconnected node":          {"192.0.2.3", ""},
		"address of a connected node":             {"192.0.2.2", "node n2 (two) already uses it and is connected"},
		"IPv4-mapped address of a connected node": {"::ffff:192.0.2.2", "node n2 (two) already uses it and is connected"},
		"host name":                               {"n1.example", "use an IP address"},
		"with a port":                             {"192.0.2.1:4789", "use an IP address"},
		"with a zone":                             {"fe80::1%eth0", "use an IP address"},
		"loopback":                                {"127.0.0.1", "other nodes cannot reach it"},
		"unspecified":                             {"::", "it is not routable"},
		"multicast":                               {"239.1.2.3", "it is not routable"},
		"broadcast":                               {"255.255.255.255", "it is not routable"},
	}
	for name, tt := range tests {
		for _, stage := range []string{"at first", "later"} {
			t.Run(name+" "+stage, func(t *testing.T) {
				run(t, func(c *cluster) {
					c.propose(addNode("n1"), addNode("n2"), addNode("n3"), at("n2", "two", "192.0.2.2", clusterpb.NodeStatus_STATE_UNWELL),
						at("n3", "three", "192.0.2.3", clusterpb.NodeStatus_STATE_DOWN))
					w := c.openSession("n1", "m1")
					description := &clusterpb.NodeDescription{Hostname: "n1", DataAddr: tt.addr}
					if stage == "later" {
						w.as("n1")
						w.send(&dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Description{Description: description}})
					} else {
						w.send(&dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Register{Register: &dispatchpb.Register{Description: description}}})
					}
					ended := w.live(context.Background())
					select {
					case err := <-ended:
						if tt.wantErr == "" || stage == "at first" && !strings.Contains(err.Error(), tt.wantErr) || stage == "later" && !errdefs.IsUnavailable(err) {
							t.Errorf("unexpected error: %v", err)
						}
					case <-time.After(2 * time.Second):
						if tt.wantErr != "" {
							t.Error("the node was accepted, want it rejected")
						}
					}
					n, _ := c.store.State().Node("n1")
					if got := n.GetDescription().GetDataAddr(); tt.wantErr == "" && got != tt.addr || tt.wantErr != "" && got != "" {
						t.Errorf("unexpected data path address %q", got)
					}
				})
			})
		}
	}
}

// A worker with no inbound port may share its private address, and cannot choose its address inside WireGuard.
func TestWorkerWithNoInboundPort(t *testing.T) {
	run(t, func(c *cluster) {
		c.propose(addNode("n1"), addNode("n2"), at("n2", "two", "192.168.1.10", clusterpb.NodeStatus_STATE_UNWELL))
		w := c.openSession("n1", "m1")
		description := &clusterpb.NodeDescription{Hostname: "n1", DataAddr: "192.168.1.10", ControlAddr: "240.109.0.99:5"}
		w.send(&dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Register{Register: &dispatchpb.Register{Description: description}}})
		select {
		case err := <-w.live(context.Background()):
			t.Errorf("the node was rejected: %v", err)
		case <-time.After(2 * time.Second):
		}
		n, _ := c.store.State().Node("n1")
		if got, want := n.GetDescription().GetControlAddr(), fmt.Sprintf("240.109.0.%d:5", n.GetIndex()); got != want {
			t.Errorf("control address %q, want %q", got, want)
		}
	})
}

// at returns a change that sets a node's address and state.
func at(id, hostname, addr string, s clusterpb.NodeStatus_State) *raftpb.Change {
	return state.ObserveNode(&raftpb.ObserveNode{
		Id: id, Description: &clusterpb.NodeDescription{Hostname: hostname, DataAddr: addr}, Status: &clusterpb.NodeStatus{State: s},
	})
}

// TestWireGuardKeyValidation checks that a node cannot use another node's WireGuard key.
func TestWireGuardKeyValidation(t *testing.T) {
	key := func(b byte, size int) []byte { return bytes.Repeat([]byte{b}, size) }
	for name, tt := range map[string]struct {
		key     []byte
		wantErr string // the expected error; empty if accepted
	}{
		"its own":            {key(1, 32), ""},
		"none":               {nil, ""},
		"another node's key": {key(2, 32), "node n2 (two) has the same key"},
		"wrong length":       {key(3, 31), "31 bytes, not 32"},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(c *cluster) {
				c.propose(addNode("n1"), addNode("n2"), state.ObserveNode(&raftpb.ObserveNode{
					Id: "n2", Description: &clusterpb.NodeDescription{Hostname: "two", WireguardKey: key(2, 32)},
				}))
				w := c.openSession("n1", "m1")
				w.send(&dispatchpb.SessionRequest{Kind: &dispatchpb.SessionRequest_Register{Register: &dispatchpb.Register{
					Description: &clusterpb.NodeDescription{Hostname: "n1", WireguardKey: tt.key},
				}}})
				select {
				case err := <-w.live(context.Background()):
					if tt.wantErr == "" || !strings.Contains(err.Error(), tt.wantErr) {
						t.Errorf("unexpected error: %v", err)
					}
				case <-time.After(2 * time.Second):
					if tt.wantErr != "" {
						t.Error("the node was accepted, want it rejected")
					}
				}
			})
		})
	}
}
