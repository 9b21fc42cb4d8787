package network

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes/fleet"
)

// TestVisitorsFindALiveNode cuts the power of the leader and then of a follower. It then shuts a node down.
func TestVisitorsFindALiveNode(t *testing.T) {
	f, ctx := fleet.PublishRoute(t), t.Context()
	expectVisits := func() {
		t.Helper()
		f.Eventually("successful visits", time.Minute, func() error { return visitPublished(ctx, f) })
	}
	expectVisits()
	leader, second, third := byLeadership(f)
	leader.Kill()
	expectVisits()
	f.AwaitPublished(ctx, second, third)
	leader.Start()
	f.AwaitPublished(ctx, f.Nodes...)

	leader, second, third = byLeadership(f)
	second.Kill()
	expectVisits()
	f.AwaitPublished(ctx, leader, third)
	second.Start()
	f.AwaitReady(3)

	third.Shutdown()
	addrs, err := f.Resolve(ctx)
	for _, addr := range addrs {
		if addr == third.Addr.String() {
			t.Errorf("%s has shut down before it left DNS", third.Name)
		}
	}
	if err != nil || len(addrs) == 0 {
		t.Errorf("the host has %v: %v", addrs, err)
	}
}

// visitPublished resolves the host for each of 12 requests, and uses the addresses in turn.
func visitPublished(ctx context.Context, f *fleet.Fleet) error {
	for i := range 12 {
		addrs, err := f.Resolve(ctx)
		if len(addrs) == 0 {
			return errors.Join(err, errors.New("the host has no address"))
		}
		addr := net.JoinHostPort(addrs[i%len(addrs)], "80")
		dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
			return f.Clients[0].Dial(ctx, network, addr)
		}
		client := &http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
		response, err := client.Get("http://" + fleet.PublishedHost + "/")
		if err != nil {
			return err
		}
		if response.Body.Close(); response.StatusCode != http.StatusOK {
			return fmt.Errorf("%s responds with %s", addr, response.Status)
		}
	}
	return nil
}
