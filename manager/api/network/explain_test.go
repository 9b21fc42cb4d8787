package network

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/proto/port"
)

// trailTo returns a trail from web.1, which runs on node one and is in network front.
func trailTo(t *testing.T, to string, stops ...stop) *traceResult {
	t.Helper()
	d, err := port.ParseDestination(to)
	if err != nil {
		t.Fatal(err)
	}
	return &traceResult{task: "web.1", service: "web", node: "one", networks: []string{"front"}, to: d, stops: stops}
}

const refused = "connection refused"

// TestExplain has a trail for each possible cause of failure.
func TestExplain(t *testing.T) {
	addr, everywhere := netip.MustParseAddr("10.9.0.254"), []string{"0.0.0.0"}
	db := func(listens ...string) end { return end{task: "db.1", node: "two", port: 6379, listens: listens} }
	at := func(failure string, p place) stop { return stop{place: p, addr: addr, failure: failure} }
	shared := func(ends ...end) place {
		return place{kind: service, name: "db", network: "front", shared: true, ends: ends}
	}
	for name, tt := range map[string]struct {
		to     string
		stops  []stop
		change func(*traceResult)
		step   string // one of the steps
		fault  string // part of the fault; empty for none
	}{
		"it answers": {"db:6379", []stop{at("", shared(db(everywhere...)))}, nil, "10.9.0.254:6379/tcp: connected", ""},
		"packets come through": {
			"db:6379",
			[]stop{at("", shared(db(everywhere...)))},
			func(t *traceResult) { t.far = []string{"two"} },
			"full-size packets get through from one to two", "",
		},
		"a packet":           {"db:6379/udp", []stop{at("", shared(db(everywhere...)))}, nil, "10.9.0.254:6379/udp: a packet was sent, and was not rejected", ""},
		"nobody listens":     {"db:6379", []stop{at(refused, shared(db()))}, nil, "db.1 on two does not listen on port 6379/tcp", "db.1 on two does not listen on port 6379/tcp"},
		"for itself alone":   {"db:6379", []stop{at(refused, shared(db("127.0.0.1", "::1")))}, nil, "web.1 on one resolves db to 10.9.0.254", "at 127.0.0.1 and ::1: its process must listen on 0.0.0.0"},
		"one of two listens": {"db:6379", []stop{at("", shared(db(everywhere...), end{task: "db.2", node: "one", port: 6379}))}, nil, "db.1 on two listens on port 6379/tcp", "db.2 on one does not listen"},
		"it was not asked":   {"db:6379", []stop{at("no answer in 2s", shared(end{task: "db.1", node: "two", silent: "it is down"}))}, nil, "db.1 on two could not be checked for listening ports: it is down", "could not be checked"},
		"no task accepts connections": {
			"db:6379",
			[]stop{at(refused, place{kind: service, name: "db", shared: true, idle: []string{"db.1 is preparing: pulling"}})},
			nil,
			"db.1 is preparing: pulling", "no task of service db accepts connections: db.1 is preparing: pulling",
		},
		"no task": {"db:6379", []stop{at(refused, shared())}, nil, "10.9.0.254 is service db in network front", `service db has no task: "muster service ps db"`},
		"another network": {
			"10.9.0.254:6379",
			[]stop{at("no route to host", place{kind: task, name: "db.1", network: "back", ends: []end{db(everywhere...)}})},
			nil,
			"web.1 on one connects to 10.9.0.254:6379/tcp", `web.1 is not in network back: connect it with "muster service update --network-add back web"`,
		},
		"the address for published ports": {
			"10.9.0.254:6379",
			[]stop{at("no route to host", place{kind: task, name: "db.1", network: "ingress"})},
			nil,
			"10.9.0.254 is db.1 in network ingress", "db.1 uses 10.9.0.254 only for published ports",
		},
		"who is not allowed": {
			"db:6379",
			[]stop{at("no route to host", place{kind: service, name: "db", network: "front", shared: true, closed: "service db does not allow web to connect", ends: []end{db()}})},
			nil,
			"10.9.0.254 is service db in network front", "service db does not allow web to connect",
		},
		"a task that is gone": {"10.9.0.254:1", []stop{at("no route to host", place{kind: nobody, network: "front"})}, nil, "10.9.0.254 is in network front, but not assigned", "any task that had it no longer exists"},
		"its node":            {"10.9.0.254:22", []stop{at("no route to host", place{kind: machine, name: "one", own: true})}, nil, "10.9.0.254 is node one, where no service publishes that port", "no service publishes port 22/tcp"},
		"another node":        {"10.9.0.254:22", []stop{at(refused, place{kind: machine, name: "two"})}, nil, "10.9.0.254:22/tcp: connection refused", "10.9.0.254:22/tcp does not respond to web.1: connection refused"},
		"a published port without a task": {
			"10.9.0.254:80",
			[]stop{at(refused, place{kind: published, name: "two", by: "db", idle: []string{"db.1 is unhealthy"}})},
			nil,
			"10.9.0.254 is node two, where service db publishes that port", "no task of service db accepts connections: db.1 is unhealthy",
		},
		"no way out":  {"10.9.0.254:80", []stop{at("no route to host", place{})}, func(t *traceResult) { t.internal = true }, "10.9.0.254 is outside of the cluster", "all its networks are internal (front)"},
		"the outside": {"10.9.0.254:80", []stop{at(refused, place{})}, nil, "10.9.0.254:80/tcp: connection refused", "10.9.0.254:80/tcp does not respond to web.1"},
		"itself":      {"127.0.0.1:80", []stop{{addr: netip.MustParseAddr("127.0.0.1"), place: place{kind: itself, name: "web.1", ends: []end{{task: "web.1", node: "one", port: 80, listens: []string{"127.0.0.1"}}}}}}, nil, "127.0.0.1 is web.1 itself", ""},
		"the tunnel": {
			"db:6379",
			[]stop{at("", shared(db(everywhere...)))},
			func(t *traceResult) { t.findings = []string{"one: node two answers, but not to packets of 1450 bytes"} },
			"one: node two answers, but not to packets of 1450 bytes", "but not to packets",
		},
		"no name server":  {"db:6379", nil, func(t *traceResult) { t.unanswered = "nobody answers" }, "web.1 on one looks up db and gets no response", "web.1 cannot look up db: nobody answers"},
		"a name unknown":  {"db:6379", nil, nil, "web.1 on one cannot resolve db", "cannot resolve db: no service has that name"},
		"and none to ask": {"db:6379", nil, func(t *traceResult) { t.internal = true }, "web.1 on one cannot resolve db", "cannot use external DNS"},
		"no common network": {
			"db:6379", nil, func(t *traceResult) { t.known = &unresolvedService{name: "db", networks: []string{"back"}} }, "web.1 on one cannot resolve db",
			`web and db have no network in common: connect web with "muster service update --network-add back web"`,
		},
		"no common network, nor a name server": {
			"db:6379", nil, func(t *traceResult) { t.known, t.unanswered = &unresolvedService{name: "db"}, "nobody answers" },
			"web.1 on one looks up db and gets no response", "web and db have no network in common",
		},
		"its node, with host access": {
			"10.9.0.254:22",
			[]stop{at(refused, place{kind: machine, name: "one", own: true})},
			func(t *traceResult) { t.hostAccess = true },
			"10.9.0.254:22/tcp: connection refused", "does not respond to web.1: connection refused",
		},
		"the node's own network": {
			"db:6379", nil, func(t *traceResult) { t.known = &unresolvedService{name: "db", networks: []string{"host"}} }, "web.1 on one cannot resolve db",
			"service db uses network host, which has no service discovery",
		},
		"that of the caller alone": {
			"db:6379", nil, func(t *traceResult) { t.known = &unresolvedService{name: "db"} }, "web.1 on one cannot resolve db",
			`connect db with "muster service update --network-add front db"`,
		},
		"no network at all": {
			"db:6379", nil, func(t *traceResult) { t.known, t.networks = &unresolvedService{name: "db"}, nil }, "web.1 on one cannot resolve db", `create one with "muster network create"`,
		},
		"a name without a task": {
			"tasks.db:6379", nil, func(t *traceResult) { t.known = &unresolvedService{name: "db", networks: []string{"front"}} }, "web.1 on one cannot resolve tasks.db", "service db has no task",
		},
		"a name that is not there yet": {
			"db:6379", nil, func(t *traceResult) {
				t.known = &unresolvedService{name: "db", networks: []string{"front"}, place: place{ends: []end{db()}}}
			}, "web.1 on one cannot resolve db", "one has not applied that yet",
		},
	} {
		t.Run(name, func(t *testing.T) {
			tr := trailTo(t, tt.to, tt.stops...)
			if tt.change != nil {
				tt.change(tr)
			}
			if steps := tr.steps(); !slices.Contains(steps, tt.step) {
				t.Errorf("steps:\n%s\nwant them to include %q", strings.Join(steps, "\n"), tt.step)
			}
			if fault := tr.fault(); !strings.Contains(fault, tt.fault) || fault != "" && tt.fault == "" {
				t.Errorf("fault = %q, want %q", fault, tt.fault)
			}
		})
	}
}
