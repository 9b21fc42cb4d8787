package dns

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/muster/muster/ingress/dns/names"
)

// failedQueries is the number of consecutive failed test queries after which a client is reported.
const failedQueries = 3

// clientProbe is the state of the test queries from one client.
type clientProbe struct {
	client        *names.Client
	round, failed int
	hasWorked     bool
}

// WatchClients returns a check for a task or container that has lost its connection to the resolver. Each call sends a
// test query from one client in turn, or from the client that is failing. Calls must not overlap.
func (f *Feed) WatchClients() func(context.Context) error {
	var known map[string]*clientProbe
	round := 0
	return func(ctx context.Context) error {
		round++
		current := make(map[string]*clientProbe)
		for _, c := range f.testableClients() {
			current[c.ID] = cmp.Or(known[c.ID], &clientProbe{})
			current[c.ID].client = c
		}
		known = current
		if len(known) == 0 {
			return nil
		}
		p := slices.MinFunc(slices.Collect(maps.Values(known)), func(a, b *clientProbe) int { return cmp.Or(b.failed-a.failed, a.round-b.round) })
		p.round = round
		err := queryOwnName(ctx, p.client)
		p.hasWorked = p.hasWorked || err == nil
		if err == nil || !p.hasWorked || !netnsExists(p.client.Netns) {
			p.failed = 0
			return nil
		}
		p.failed++
		if p.failed < failedQueries {
			return nil
		}
		return fmt.Errorf("the resolver no longer responds to queries from the network namespace of %s", p.client.ID)
	}
}

// testableClients returns the clients that have a name of their own. It returns none while the resolver is not running.
func (f *Feed) testableClients() (clients []*names.Client) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.hasTable || f.conn == nil {
		return nil
	}
	for c := range f.table.Clients() {
		if len(c.Hosts) > 0 {
			clients = append(clients, c)
		}
	}
	return clients
}
