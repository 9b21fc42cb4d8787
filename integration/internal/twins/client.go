package twins

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/integration/healthy"
	"github.com/muster/muster/internal/wait"
)

// sample is the result of one probe.
type sample struct {
	start    time.Time
	identity string
	err      error
}

// client probes an endpoint at a constant rate, however long the responses take.
type client struct {
	cancel context.CancelFunc
	probes sync.WaitGroup

	mu      sync.Mutex
	samples []sample
}

// syncClients gives a client to each used endpoint of the desired version, and stops the other clients.
func (d *deployment) syncClients() {
	endpoints := d.version().Endpoints
	for e, c := range d.clients {
		if !slices.Contains(endpoints, e) {
			c.stop()
			delete(d.clients, e)
		}
	}
	for _, e := range endpoints {
		if !e.Unused && d.clients[e] == nil {
			d.clients[e] = startClient(d.t.Context(), d.target(e), max(d.interval, e.Interval))
		}
	}
}

func (d *deployment) stopClients() {
	for _, c := range d.clients {
		c.stop()
	}
	clear(d.clients)
}

func startClient(ctx context.Context, to target, interval time.Duration) *client {
	ctx, cancel := context.WithCancel(ctx)
	c := &client{cancel: cancel}
	polls := to.Protocol == healthy.LongPoll
	c.probes.Go(func() {
		for i := 0; wait.Sleep(ctx, interval); i++ {
			c.probes.Go(func() { c.probe(ctx, to) })
			if polls && i%3 == 0 {
				c.probes.Go(func() { to.abandonPoll(ctx) })
			}
		}
	})
	return c
}

func (c *client) probe(ctx context.Context, to target) {
	start := time.Now()
	to.probe(ctx, func(identity string, err error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.samples = append(c.samples, sample{start, identity, err})
	})
}

func (c *client) stop() {
	c.cancel()
	c.probes.Wait()
}

// since returns the finished probes that started at the given time or later, in the order of their start.
func (c *client) since(start time.Time) []sample {
	c.mu.Lock()
	defer c.mu.Unlock()
	samples := slices.DeleteFunc(slices.Clone(c.samples), func(s sample) bool { return s.start.Before(start) })
	slices.SortFunc(samples, func(a, b sample) int { return a.start.Compare(b.start) })
	return samples
}

// await waits until streak consecutive probes that started after since have returned the identity.
func (c *client) await(ctx context.Context, since time.Time, identity string, streak int) error {
	last := errors.New("too few probes have finished")
	for wait.Sleep(ctx, probeInterval) {
		served := 0
		for _, s := range c.since(since) {
			switch {
			case s.err != nil:
				served, last = 0, s.err
			case s.identity != identity:
				served, last = 0, fmt.Errorf("the response is from %s", s.identity)
			default:
				served++
			}
			if served == streak {
				return nil
			}
		}
	}
	return last
}

// outage is a series of failed probes, from the start of the first to the start of the last. A stall of the test
// process is therefore not an outage.
type outage struct {
	time.Duration
	cause error
}

func (c *client) longestOutage(since time.Time) (longest outage) {
	var began time.Time
	for _, s := range c.since(since) {
		switch {
		case s.err == nil:
			began = time.Time{}
		case began.IsZero():
			began = s.start
		case s.start.Sub(began) > longest.Duration:
			longest = outage{s.start.Sub(began), s.err}
		}
	}
	return longest
}

// failures counts the finished probes that started at the given time or later, and those that have failed.
func (c *client) failures(since time.Time) (failed, total int) {
	samples := c.since(since)
	for _, s := range samples {
		if s.err != nil {
			failed++
		}
	}
	return failed, len(samples)
}
