package network

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/internal/wait"
)

const closeHTTPPorts = "hook input priority -500; iifname eth0 tcp dport { 80, 443 }"

// brokenEntry is a cluster that publishes a route in Knot DNS. Its third node has no task of that route.
type brokenEntry struct {
	*fleet.Fleet

	t *testing.T
}

func startBrokenEntry(t *testing.T) brokenEntry {
	t.Helper()
	f := fleet.PublishRoute(t)
	f.Nodes[0].MustMuster("service", "update", "-q", "--constraint-add", "node.hostname!="+f.Nodes[2].Name, "web")
	return brokenEntry{f, t}
}

func (b brokenEntry) nft(n *nodes.Node, command string) {
	b.t.Helper()
	if err := story.RunOn(b.t.Context(), n, "nft '"+command+"'"); err != nil {
		b.t.Fatal(err)
	}
}

func (b brokenEntry) filter(n *nodes.Node, rule string) {
	b.t.Helper()
	b.nft(n, "table inet fault { chain c { type filter "+rule+"; }; }")
}

// awaitHealth requests the health URL on the node itself, as keepalived does.
func (b brokenEntry) awaitHealth(n *nodes.Node, want int) {
	b.t.Helper()
	client := &http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{DialContext: n.Dial, DisableKeepAlives: true}}
	b.Eventually("the health of "+n.Name, time.Minute, func() error {
		response, err := client.Get("http://127.0.0.1/.well-known/muster/health")
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != want {
			return fmt.Errorf("got %s, want %d", response.Status, want)
		}
		return nil
	})
}

// expectRecovery breaks the third node, and waits until the visitors avoid it.
func (b brokenEntry) expectRecovery(ctx context.Context, rule, code string) {
	b.t.Helper()
	victim, start := b.Nodes[2], time.Now()
	b.filter(victim, rule)
	b.Eventually("successful visits", 2*time.Minute, func() error { return visitPublished(ctx, b.Fleet) })
	b.t.Logf("%s: the visitors have recovered after %s", code, time.Since(start))
	b.AwaitPublished(ctx, b.Nodes[:2]...)
	b.awaitHealth(victim, http.StatusServiceUnavailable)
	b.awaitHealth(b.Nodes[0], http.StatusOK)
	found := b.Nodes[0].MustMuster("findings", "--format", "{{.Severity}} {{.Code}} {{.Subject}} {{.Cause}}")
	if b.t.Log(found); !strings.Contains(found, "error "+code+" "+victim.Name) {
		b.t.Errorf("%s is not an error of %s", code, victim.Name)
	}
}

// keepVisiting checks for a while that all visits succeed, and that the host has a number of addresses.
func (b brokenEntry) keepVisiting(ctx context.Context, d time.Duration, want int) {
	b.t.Helper()
	for start := time.Now(); time.Since(start) < d && wait.Sleep(ctx, time.Second); {
		addrs, _ := b.Resolve(ctx)
		if err := visitPublished(ctx, b.Fleet); err != nil || len(addrs) != want {
			b.t.Fatalf("after %s, the host has %v: %v", time.Since(start), addrs, err)
		}
	}
}

func TestVisitorsAvoidANodeWithAClosedTunnel(t *testing.T) {
	t.Parallel()
	startBrokenEntry(t).expectRecovery(t.Context(), "hook input priority -500; udp dport 4789 drop", "tunnel-closed")
}

// TestBrokenNodeLeavesDNSUntilItsRepair ends with ports that all nodes restrict to a CDN, which is not a fault.
func TestBrokenNodeLeavesDNSUntilItsRepair(t *testing.T) {
	t.Parallel()
	b, ctx := startBrokenEntry(t), t.Context()
	repair := func() {
		b.nft(b.Nodes[2], "delete table inet fault")
		b.awaitHealth(b.Nodes[2], http.StatusOK)
		b.AwaitPublished(ctx, b.Nodes...)
	}
	b.expectRecovery(ctx, "hook output priority 0; meta skuid 65534 tcp dport 80 reject", "proxy-cannot-connect")
	b.keepVisiting(ctx, time.Minute, 2)
	b.awaitHealth(b.Nodes[2], http.StatusServiceUnavailable)
	repair()
	b.expectRecovery(ctx, closeHTTPPorts+" drop", "port-unreachable")
	repair()

	for _, n := range b.Nodes {
		b.filter(n, closeHTTPPorts+" ip saddr != "+b.Clients[0].Addr.String()+" drop")
	}
	b.keepVisiting(ctx, 80*time.Second, 3)
	if found := b.Nodes[0].MustMuster("findings"); strings.Contains(found, "port-unreachable") {
		t.Errorf("behind a CDN:\n%s", found)
	}
}
