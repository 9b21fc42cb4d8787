package schedules

import (
	"errors"
	"os"
	"sync"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/proto/volume"
)

const (
	rowPeriod = 200 * time.Millisecond
	// stopSkew is how much earlier than its twin the database may stop.
	stopSkew = 2 * time.Second
	// resumeTime is how long the database may take to accept writes after an allowed outage.
	resumeTime = 8 * time.Second
	// moveTime limits how long a move or a failover explains an outage.
	moveTime = time.Minute
)

var (
	errAddedOutage = errors.New("the automatic failover adds an outage")
	errOverdue     = errors.New("an expected change is overdue")
)

// exceptions lists the violations that the current fault justifies.
type exceptions struct{ outage, loss bool }

// twinClient commits rows to the database, and compares its availability with the twin on the same node. No fault
// separates the client from a node. A row is one byte of a file.
type twinClient struct {
	cluster *cluster.Cluster
	journal *journal

	mu      sync.Mutex
	allowed exceptions
	home    *cluster.Node // acknowledged the last row
	rows    []time.Time   // when each row was acknowledged
	// deadline is when the next row is overdue.
	deadline time.Time
}

// start runs the client until stop is called.
func (c *twinClient) start() (stop func()) {
	var wg sync.WaitGroup
	done := make(chan struct{})
	wg.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(rowPeriod):
				c.journal.report(c.tick())
			}
		}
	})
	return func() {
		close(done)
		wg.Wait()
	}
}

func (c *twinClient) allow(a exceptions) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.allowed = a
}

// server returns the node that is acknowledging rows, or nil.
func (c *twinClient) server() *cluster.Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.rows) == 0 || time.Since(c.rows[len(c.rows)-1]) > rowPeriod {
		return nil
	}
	return c.home
}

func (c *twinClient) tick() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var servers []*cluster.Node
	for _, n := range c.cluster.Nodes {
		for range countWriters(n, "db") {
			servers = append(servers, n)
		}
	}
	switch {
	case len(servers) > 1:
		return violation(errTwoWriters, "servers on %s and %s accept writes", servers[0].Name, servers[1].Name)
	case len(servers) == 1:
		c.deadline = time.Now().Add(stopSkew)
		return c.commit(servers[0])
	case c.allowed.outage, c.isMoving(), countWriters(c.home, twinOn(c.home)) == 0:
		c.deadline = time.Now().Add(resumeTime)
	case time.Now().After(c.deadline):
		return violation(errAddedOutage, "on %s, only the twin accepts writes", c.home.Name)
	}
	return nil
}

func (c *twinClient) isMoving() bool {
	v, _ := c.cluster.State().Volume("data")
	m := v.GetMove()
	ended := m.GetPhase() == volume.Done || m.GetPhase() == volume.Failed
	return !ended && time.Since(m.GetStartedAt().AsTime()) < moveTime
}

func (c *twinClient) commit(n *cluster.Node) error {
	f, err := os.OpenFile(rowsFile(n, "data"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	stored := int(info.Size())
	if stored > len(c.rows) {
		return violation(errRowMissing, "%s has rows that a failover gave up", n.Name)
	}
	lossErr := c.checkLoss(n, c.rows[stored:])
	c.home = n
	c.rows = append(c.rows[:stored], time.Now())
	_, err = f.WriteString(".")
	return errors.Join(lossErr, err)
}

func (c *twinClient) checkLoss(n *cluster.Node, lost []time.Time) error {
	if len(lost) == 0 {
		return nil
	}
	span := lost[len(lost)-1].Sub(lost[0])
	if c.allowed.loss && n != c.home && span <= maxStandbyAge {
		return nil
	}
	return violation(errRowMissing, "%s is missing the last %d rows of %s", n.Name, len(lost), c.home.Name)
}

// twinOn returns the name of a node's twin service, and of its volume.
func twinOn(n *cluster.Node) string { return "twin-" + n.Name }

// countWriters counts the containers of a service on a node that can respond to clients.
func countWriters(n *cluster.Node, service string) (writers int) {
	for _, c := range cluster.Containers(n) {
		if c.Task.GetServiceName() == service && !cluster.Fenced(n, c.Task.GetId()) {
			writers++
		}
	}
	return writers
}
