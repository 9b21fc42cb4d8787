package twins

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/integration/healthy"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// visitInterval gives each route enough requests for a finding.
const visitInterval = 2 * time.Second

// alert is a finding in a notification.
type alert struct {
	Status, Severity, Code, Cause string
	Subject                       struct{ Name string }
}

// pager is a receiver that records the starts of findings.
type pager struct {
	mu     sync.Mutex
	alerts []alert
}

func (p *pager) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var message struct{ Findings []alert }
	if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.alerts = append(p.alerts, slices.DeleteFunc(message.Findings, func(a alert) bool { return a.Status != "started" })...)
}

func (p *pager) received() []alert {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.alerts)
}

// RunQuietly runs each workload once, beside operators' habits and planned work, for the duration in MUSTER_QUIET, by
// default 15 minutes. A receiver must get no error, and warnings for at most one in ten.
func RunQuietly(t *testing.T) {
	t.Helper()
	length, err := time.ParseDuration(cmp.Or(os.Getenv("MUSTER_QUIET"), "15m"))
	if err != nil {
		t.Fatalf("MUSTER_QUIET: %v", err)
	}
	workloads := selectWorkloads(t, healthy.Workloads())
	c := startClusterOf(t, entryNodes+4, workloads)
	spare := c.Nodes[entryNodes:]
	c.Load(pack.Busybox("busybox:latest"), c.Nodes...)
	c.setAvailability("active", c.manager)
	c.setAvailability("pause", spare...)
	receiver := c.startPager()

	names := c.deployWithClients(workloads)
	habits := slices.Concat(c.workloadHabits(), c.nodeHabits(spare))
	for _, h := range habits {
		h.start(h.name)
		names = append(names, h.name)
	}
	time.Sleep(length)

	warned := make(map[string]bool)
	for _, a := range receiver.received() {
		t.Logf("%s %s %s: %s", a.Severity, a.Code, a.Subject.Name, a.Cause)
		if a.Severity == "error" {
			t.Errorf("%s has the error %s", a.Subject.Name, a.Code)
		}
		warned[cmp.Or(firstIn(a.Code+" "+a.Subject.Name+" "+a.Cause, names), a.Code+" "+a.Subject.Name)] = true
	}
	t.Logf("%d of %d have a finding: %q", len(warned), len(names), slices.Sorted(maps.Keys(warned)))
	// A selection of the workloads has the limit of the whole table, because it runs all habits.
	if limit := (len(healthy.Workloads()) + len(habits)) / 10; len(warned) > limit || !warned["paused-app"] {
		t.Errorf("want at most %d, including paused-app", limit)
	}
	c.expectRefusal(receiver)
}

// expectRefusal checks that a quiet workload becomes an error once it refuses clients.
func (c *cluster) expectRefusal(receiver *pager) {
	c.visit("on-demand:9001")
	isRefusal := func(a alert) bool { return a.Severity == "error" && a.Subject.Name == "on-demand" }
	c.Eventually("an error of on-demand", time.Minute, func() error {
		if !slices.ContainsFunc(receiver.received(), isRefusal) {
			return errors.New("none was sent")
		}
		return nil
	})
}

// firstIn returns the first of the names that a text contains, or "".
func firstIn(text string, names []string) string {
	for _, name := range names {
		if strings.Contains(text, name) {
			return name
		}
	}
	return ""
}

func (c *cluster) startPager() *pager {
	l, err := c.Clients[0].Listen(c.t.Context(), c.Clients[0].Addr.String()+":80")
	if err != nil {
		c.t.Fatal(err)
	}
	receiver := &pager{}
	server := &http.Server{Handler: receiver}
	go func() { _ = server.Serve(l) }()
	c.t.Cleanup(func() { server.Close() })
	c.manager.MustMuster("notify", "add", "pager", "--url", "http://"+l.Addr().String())
	return receiver
}

// deployWithClients creates the workloads, waits until they serve their clients, and returns their IDs.
func (c *cluster) deployWithClients(workloads []healthy.Workload) (ids []string) {
	var group errgroup.Group
	group.SetLimit(concurrentPairs)
	for i, w := range workloads {
		d := c.newDeployment(w, i, true)
		d.interval = visitInterval
		ids = append(ids, d.id)
		c.t.Logf("%s is %q", d.id, w.Name)
		c.t.Cleanup(d.stopClients)
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(c.t.Context(), operationTimeout)
			defer cancel()
			if err := d.deployer.create(ctx); err != nil {
				return err
			}
			if err := d.silenceBrokenPages(ctx); err != nil {
				return err
			}
			d.syncClients()
			return d.awaitService(ctx)
		})
	}
	if err := group.Wait(); err != nil {
		c.t.Fatal(err)
	}
	return ids
}

// silenceBrokenPages accepts the routes that respond to every request with 500. They are no reason to stop a rollout, but
// they are real errors.
func (d *deployment) silenceBrokenPages(ctx context.Context) error {
	var errs []error
	for _, e := range d.First.Endpoints {
		fails := func(l healthy.Listener) bool { return l.Paths[e.Path] == http.StatusInternalServerError }
		if slices.ContainsFunc(d.First.Listeners, fails) {
			errs = append(errs, d.muster(ctx, "findings", "silence", "route-failing", d.host(e), "--reason=known"))
		}
	}
	return errors.Join(errs...)
}

// visit sends HTTP requests until the test ends. Each client leaves after probeTimeout.
func (c *cluster) visit(address string) {
	to := target{address: address, dial: fleet.RoundRobin(&c.Clients[0].Namespace, c.Nodes[:entryNodes]...)}
	c.t.Cleanup(startClient(c.t.Context(), to, visitInterval).stop)
}
