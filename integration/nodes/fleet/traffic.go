package fleet

import (
	"fmt"
	"strings"
	"time"

	"github.com/muster/muster/integration/load"
	"github.com/muster/muster/integration/nodes"
)

// Traffic sends external requests to a service, both over kept-alive connections and with one
// connection per request.
type Traffic struct {
	Single, Kept *load.Generator
	// Connections is the number of concurrent kept-alive connections.
	Connections uint64

	t nodes.T
}

// Request starts sending requests through the nodes. The address has the form :PORT/PATH. The two configurations set
// the number of clients and their rate. "single" is for clients that open one connection per request, and "kept" is for
// clients with keep-alive connections.
func (f *Fleet) Request(through []*nodes.Node, address string, single, kept load.Config) *Traffic {
	var urls []string
	for _, n := range through {
		urls = append(urls, fmt.Sprintf("http://%s%s", n.Addr, address))
	}
	single.URLs, single.Dial = urls, f.Clients[0].Dial
	kept.URLs, kept.Dial = urls, f.Clients[1].Dial
	return f.Generate(single, kept)
}

// Generate starts one load generator for each of the two configurations, using their dialers.
func (f *Fleet) Generate(single, kept load.Config) *Traffic {
	const requestTimeout = 10 * time.Second
	single.Timeout, kept.Timeout, kept.KeepAlive = requestTimeout, requestTimeout, true
	return &Traffic{
		Single: load.Start(single), Kept: load.Start(kept),
		Connections: uint64(kept.Clients * len(kept.URLs)), t: f.t,
	}
}

// Requests returns the number of requests so far.
func (tr *Traffic) Requests() uint64 { return tr.Kept.Requests() + tr.Single.Requests() }

// None stops the load and fails the test if any request failed.
func (tr *Traffic) None() {
	tr.t.Helper()
	for name, g := range map[string]*load.Generator{"kept alive": tr.Kept, "a connection each": tr.Single} {
		r := g.Stop()
		tr.t.Logf("%s: %s", name, r)
		if r.Failures > 0 {
			tr.t.Errorf("%s: %d of %d requests failed: %s", name, r.Failures, r.Requests, strings.Join(r.Examples, "; "))
		}
	}
}
