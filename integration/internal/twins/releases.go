package twins

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/healthy"
	"github.com/muster/muster/integration/pack"
	"github.com/muster/muster/internal/wait"
)

const (
	// concurrentReleases is lower than concurrentPairs, because each stack has several services.
	concurrentReleases = 7
	// requestInterval applies to each page, once through the route and once through the published port.
	requestInterval = 2 * probeInterval
	// badDeployTimeout is the time after which a bad release whose deploy still waits counts as stopped.
	badDeployTimeout = 2 * time.Minute
	// aftermath is the time for which requests are counted after the deploy of a bad release. It includes late faults.
	aftermath = 30 * time.Second
)

// Release is an upgrade of a whole stack.
type Release struct {
	Name string
	// Source is the public report on which the row is based.
	Source string
	// Before has the services of the first deploy.
	Before []Part
	// After has the services that the release replaces or adds. A failure reports the diagnosis of the first.
	After []Part
	// Removed names the services that the release drops. It is then deployed with --prune.
	Removed []string
	// Pages are the requests of the clients. The name of each is the Site of a part.
	Pages   []healthy.Endpoint
	Outcome Outcome
}

// Outcome is the expected result of a release.
type Outcome int

// The outcomes.
const (
	// Completes is the outcome of a good release.
	Completes Outcome = iota
	// Stops is the outcome of a bad release whose deploy must not succeed.
	Stops
	// MayPass is the outcome of a bad release whose fault an orchestrator need not see.
	MayPass
)

// parts returns the services of the first or the second deploy.
func (r Release) parts(number int) (parts []versionedPart) {
	for _, part := range r.Before {
		isReplaced := slices.ContainsFunc(r.After, func(other Part) bool { return other.Name == part.Name })
		if isGone := isReplaced || slices.Contains(r.Removed, part.Name); number == 1 || !isGone {
			parts = append(parts, versionedPart{part, 1})
		}
	}
	if number == 1 {
		return parts
	}
	for _, part := range r.After {
		parts = append(parts, versionedPart{part, 2})
	}
	return parts
}

// workload returns the release as its clients see it.
func (r Release) workload() healthy.Workload {
	w := healthy.Workload{Name: r.Name, Interface: healthy.Stack}
	for _, page := range r.Pages {
		page.Strict = true
		for _, page.Access = range []healthy.Access{healthy.Routed, healthy.Published} {
			w.First.Endpoints = append(w.First.Endpoints, page)
		}
	}
	return w
}

// CompareReleases deploys each release next to its twin. A good release must complete without an additional outage. A
// bad release must have its outcome, and must not fail more requests than its twin.
func CompareReleases(t *testing.T, table []Release) {
	t.Helper()
	var workloads []healthy.Workload
	releases := make(map[string]Release)
	for _, r := range table {
		workloads = append(workloads, r.workload())
		releases[r.Name] = r
	}
	workloads = selectWorkloads(t, workloads)
	c := startCluster(t, workloads)
	pairs := c.newPairs(workloads)
	images := make(map[string][]int)
	for _, p := range pairs {
		r := releases[p.name]
		maps.Copy(images, r.images())
		for _, d := range []*deployment{p.guarded, p.twin} {
			d.deployer, d.service = releaseDeployer{stackDeployer{d}, r}, d.id+"_"+r.After[0].Name
		}
	}
	c.loadImages(images)
	passed := forEach(pairs, concurrentReleases, func(p *pair) { p.compareRelease(releases[p.name]) })
	t.Logf("%d of %d releases passed", len(passed), len(workloads))
}

// loadImages loads nginx, and the test server under each reference with its exposed ports.
func (c *cluster) loadImages(exposed map[string][]int) {
	c.Load(pack.Nginx(proxyImage))
	for ref, ports := range exposed {
		archive, err := pack.Release(c.t.Context(), pack.DefaultCache(), ref, program, ports...)
		if err != nil {
			c.t.Fatal(err)
		}
		c.LoadFile(archive)
	}
}

func (p *pair) compareRelease(r Release) {
	p.t.Logf("%s (%s) runs as %s and %s", p.name, r.Source, p.guarded.id, p.twin.id)
	p.create()
	p.startClients(requestInterval)
	if r.Outcome == Completes {
		p.compare(update)
	} else {
		p.compareBadRelease(r.Outcome)
	}
	p.both("removal", func(ctx context.Context, d *deployment) error {
		d.stopClients()
		return d.deployer.remove(ctx)
	})
}

func (p *pair) compareBadRelease(want Outcome) {
	start, wasStopped := time.Now(), false
	p.both("update", func(ctx context.Context, d *deployment) error {
		update.change(d)
		reason, err := d.deployer.(releaseDeployer).deployBadRelease(ctx)
		if err != nil {
			return err
		}
		if d.guarded {
			wasStopped = reason != ""
		}
		p.t.Logf("%s: %s after %.0f s: %s", p.name, d.id, time.Since(start).Seconds(), cmp.Or(reason, "not stopped"))
		return nil
	})
	if p.failed || !wait.Sleep(p.t.Context(), aftermath) {
		return
	}
	if want == Stops && !wasStopped {
		p.errorf("the bad release was deployed with status 0\n%s", p.guarded.describe())
	}
	p.compareFailures(start)
}

// compareFailures compares the failed requests of each client. The tolerance is the client's requests during noise.
func (p *pair) compareFailures(since time.Time) {
	var sum struct{ failed, total, twinFailed, twinTotal int }
	for endpoint, probes := range p.guarded.clients {
		failed, total := probes.failures(since)
		twinFailed, twinTotal := p.twin.clients[endpoint].failures(since)
		if failed > twinFailed+int(noise/max(requestInterval, endpoint.Interval)) {
			p.errorf("%s%s failed %d requests, and %d without guards", endpoint.Name, endpoint.Path, failed, twinFailed)
		}
		sum.failed += failed
		sum.total += total
		sum.twinFailed += twinFailed
		sum.twinTotal += twinTotal
	}
	p.t.Logf("%s: %d of %d requests failed, and %d of %d without guards",
		p.name, sum.failed, sum.total, sum.twinFailed, sum.twinTotal)
}

// deployBadRelease returns the reason why the rollout has stopped, or "" if the deploy has succeeded. A deploy that
// creates no revision is an error, because it has not tried the release.
func (d releaseDeployer) deployBadRelease(ctx context.Context) (reason string, err error) {
	ctx, cancel := context.WithTimeout(ctx, badDeployTimeout)
	defer cancel()
	err = d.deploy(ctx)
	if err == nil {
		return "", nil
	}
	output := strings.TrimSpace(err.Error())
	if !strings.Contains(output, "is at revision 2") {
		return "", err
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return "still waiting: " + output, nil
	}
	return "stopped: " + output[strings.LastIndex(output, "\nmuster: ")+1:], nil
}
