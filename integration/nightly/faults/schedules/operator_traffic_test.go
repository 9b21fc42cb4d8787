package schedules

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
)

// ports has the published port of each service.
var ports = map[string]uint16{"web": 8080, "db": 5432}

// periods are the times during which a condition was true, oldest first.
type periods []period

// period has no end while it lasts.
type period struct{ start, end time.Time }

func (p *periods) record(holds bool) {
	switch lasts := !p.since().IsZero(); {
	case holds && !lasts:
		*p = append(*p, period{start: time.Now()})
	case !holds && lasts:
		(*p)[len(*p)-1].end = time.Now()
	}
}

// since returns the start of the current period, or the zero time.
func (p *periods) since() time.Time {
	if n := len(*p); n > 0 && (*p)[n-1].end.IsZero() {
		return (*p)[n-1].start
	}
	return time.Time{}
}

func (p *periods) overlap(from, to time.Time) bool {
	return slices.ContainsFunc(*p, func(one period) bool { return !one.start.After(to) && (one.end.IsZero() || !one.end.Before(from)) })
}

func (p *periods) cover(from, to time.Time) bool {
	return slices.ContainsFunc(*p, func(one period) bool { return !one.start.After(from) && (one.end.IsZero() || !one.end.Before(to)) })
}

// traffic is a client that sends requests to every endpoint of both services, through every node that is online.
type traffic struct {
	journal *journal
	hosts   hosts

	mu sync.Mutex
	// failures are the periods in which some request to a service failed. outages are those in which all did.
	failures, outages map[string]*periods
	pids              map[string]uint32 // by task
	// fewest is the lowest number of web's replicas that have responded through a node since the last takeFewest.
	fewest int
}

func newTraffic(j *journal, all hosts) *traffic {
	return &traffic{
		journal: j, hosts: all, pids: make(map[string]uint32),
		failures: map[string]*periods{"web": {}, "db": {}}, outages: map[string]*periods{"web": {}, "db": {}},
	}
}

// noResponse is the response to a failed request. Other responses are the server's image.
const noResponse = "no response"

// request returns the responses of a service's endpoints, by the node that the client has connected to.
func (t *traffic) request(service string) map[string][]string {
	servers := make(map[string]string) // images by address
	for _, h := range t.hosts.where(func(h *host) bool { return h.is(online, daemonDown) }) {
		for _, c := range cluster.Containers(h.Node) {
			if image := pod.Main(c.Task.GetSpec()).GetImage(); c.Task.GetServiceName() == service && responds(image, time.Since(c.StartedAt)) {
				for _, addr := range network.Addresses(c.Task.GetAttachments()) {
					servers[addr] = image
				}
			}
		}
	}
	responses := make(map[string][]string)
	for _, h := range t.hosts.where((*host).isOnline) {
		for _, addr := range cluster.Endpoints(h.Node, ports[service]) {
			image, ok := servers[addr.String()]
			if !ok {
				image = noResponse
			}
			responses[h.Name] = append(responses[h.Name], image)
		}
		if responses[h.Name] == nil {
			responses[h.Name] = []string{noResponse}
		}
	}
	return responses
}

func (t *traffic) tick() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for service := range ports {
		some, all := false, true
		for _, responses := range t.request(service) {
			good := len(responses) - count(responses, noResponse)
			some, all = some || good < len(responses), all && good == 0
			if service == "web" {
				t.fewest = min(t.fewest, good)
			}
		}
		t.failures[service].record(some)
		t.outages[service].record(all)
	}
	for _, h := range t.hosts {
		for _, c := range cluster.Containers(h.Node) {
			if pid, seen := t.pids[c.Task.GetId()]; seen && pid != c.Pid {
				t.journal.reach(restartedInPlace)
			}
			t.pids[c.Task.GetId()] = c.Pid
		}
	}
}

func count(responses []string, response string) int {
	return len(slices.DeleteFunc(slices.Clone(responses), func(r string) bool { return r != response }))
}

func (t *traffic) takeFewest() (n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n, t.fewest = t.fewest, math.MaxInt
	return n
}

// reset ends the current outages, because no client was running.
func (t *traffic) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.outages {
		p.record(false)
	}
}

// downtime returns the length of a service's current outage.
func (t *traffic) downtime(service string) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if since := t.outages[service].since(); !since.IsZero() {
		return time.Since(since)
	}
	return 0
}

// awaitMinuteOfOutage waits until each service is usable, or has been unusable for a minute.
func (t *traffic) awaitMinuteOfOutage() {
	for service := range ports {
		for d := t.downtime(service); d > 0 && d < time.Minute; d = t.downtime(service) {
			time.Sleep(tickPeriod)
		}
	}
}

// history returns the periods in which some and all requests to a service failed.
func (t *traffic) history(service string) (failures, outages periods) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(*t.failures[service]), slices.Clone(*t.outages[service])
}
