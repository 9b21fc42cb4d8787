package network

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/proto/port"
)

// traceTo returns the result of a trace from web.1, which runs on node one in network front.
func traceTo(t *testing.T, to string, dials ...dialResult) *traceResult {
	t.Helper()
	d, err := port.ParseDestination(to)
	if err != nil {
		t.Fatal(err)
	}
	return &traceResult{task: "web.1", service: "web", node: "one", networks: []string{"front"}, to: d, dials: dials}
}

const refused = "connection refused"

// TestExplain has a case for each possible cause of failure.
func TestExplain(t *testing.T) {
	addr, everywhere := netip.MustParseAddr("10.9.0.254"), []string{"0.0.0.0"}
	db := func(listens ...string) backend {
		return backend{task: "db.1", node: "two", port: 6379, listens: listens}
	}
	at := func(failure string, p place) dialResult { return dialResult{place: p, addr: addr, failure: failure} }
	shared := func(backends ...backend) place {
		return place{kind: service, name: "db", network: "front", shared: true, backends: backends}
	}
	for name, tt := range map[string]struct {
		to     string
		dials  []dialResult
		change func(*traceResult)
		step   string // one of the steps
		fault  string // part of the fault; empty for none
	}{
		"connection succeeds": {"db:6379", []dialResult{at("", shared(db(everywhere...)))}, nil, "10.9.0.254:6379/tcp: connected", ""},
		"route to remote node works": {
			"db:6379",
			[]dialResult{at("", shared(db(everywhere...)))},
			func(t *traceResult) { t.remoteNodes = []string{"two"} },
			"full-size packets get through from one to two", "",
		},
		"UDP packet sent":                  {"db:6379/udp", []dialResult{at("", shared(db(everywhere...)))}, nil, "10.9.0.254:6379/udp: a packet was sent, and was not rejected", ""},
		"backend does not listen":          {"db:6379", []dialResult{at(refused, shared(db()))}, nil, "db.1 on two does not listen on port 6379/tcp", "db.1 on two does not listen on port 6379/tcp"},
		"backend listens on loopback only": {"db:6379", []dialResult{at(refused, shared(db("127.0.0.1", "::1")))}, nil, "web.1 on one resolves db to 10.9.0.254", "at 127.0.0.1 and ::1: its process must listen on 0.0.0.0"},
		"one of two backends listens":      {"db:6379", []dialResult{at("", shared(db(everywhere...), backend{task: "db.2", node: "one", port: 6379}))}, nil, "db.1 on two listens on port 6379/tcp", "db.2 on one does not listen"},
		"backend could not be queried":     {"db:6379", []dialResult{at("no answer in 2s", shared(backend{task: "db.1", node: "two", queryErr: "it is down"}))}, nil, "db.1 on two could not be checked for listening ports: it is down", "could not be checked"},
		"no task accepts connections": {
			"db:6379",
			[]dialResult{at(refused, place{kind: service, name: "db", shared: true, idle: []string{"db.1 is preparing: pulling"}})},
			nil,
			"db.1 is preparing: pulling", "no task of service db accepts connections: db.1 is preparing: pulling",
		},
		"service without tasks": {"db:6379", []dialResult{at(refused, shared())}, nil, "10.9.0.254 is service db in network front", `service db has no task: "muster service ps db"`},
		"destination in another network": {
			"10.9.0.254:6379",
			[]dialResult{at("no route to host", place{kind: task, name: "db.1", network: "back", backends: []backend{db(everywhere...)}})},
			nil,
			"web.1 on one connects to 10.9.0.254:6379/tcp", `web.1 is not in network back: connect it with "muster service update --network-add back web"`,
		},
		"ingress address": {
			"10.9.0.254:6379",
			[]dialResult{at("no route to host", place{kind: task, name: "db.1", network: "ingress"})},
			nil,
			"10.9.0.254 is db.1 in network ingress", "db.1 uses 10.9.0.254 only for published ports",
		},
		"denied by allow list": {
			"db:6379",
			[]dialResult{at("no route to host", place{kind: service, name: "db", network: "front", shared: true, denial: "service db does not allow web to connect", backends: []backend{db()}})},
			nil,
			"10.9.0.254 is service db in network front", "service db does not allow web to connect",
		},
		"unassigned address": {"10.9.0.254:1", []dialResult{at("no route to host", place{kind: unassigned, network: "front"})}, nil, "10.9.0.254 is in network front, but not assigned", "any task that had it no longer exists"},
		"own node":           {"10.9.0.254:22", []dialResult{at("no route to host", place{kind: nodeAddress, name: "one", own: true})}, nil, "10.9.0.254 is node one, where no service publishes that port", "no service publishes port 22/tcp"},
		"another node":       {"10.9.0.254:22", []dialResult{at(refused, place{kind: nodeAddress, name: "two"})}, nil, "10.9.0.254:22/tcp: connection refused", "10.9.0.254:22/tcp does not respond to web.1: connection refused"},
		"a published port without a task": {
			"10.9.0.254:80",
			[]dialResult{at(refused, place{kind: published, name: "two", publisher: "db", idle: []string{"db.1 is unhealthy"}})},
			nil,
			"10.9.0.254 is node two, where service db publishes that port", "no task of service db accepts connections: db.1 is unhealthy",
		},
		"internal networks only": {"10.9.0.254:80", []dialResult{at("no route to host", place{})}, func(t *traceResult) { t.internal = true }, "10.9.0.254 is outside of the cluster", "all its networks are internal (front)"},
		"external address":       {"10.9.0.254:80", []dialResult{at(refused, place{})}, nil, "10.9.0.254:80/tcp: connection refused", "10.9.0.254:80/tcp does not respond to web.1"},
		"source task itself":     {"127.0.0.1:80", []dialResult{{addr: netip.MustParseAddr("127.0.0.1"), place: place{kind: sourceItself, name: "web.1", backends: []backend{{task: "web.1", node: "one", port: 80, listens: []string{"127.0.0.1"}}}}}}, nil, "127.0.0.1 is web.1 itself", ""},
		"tunnel drops large packets": {
			"db:6379",
			[]dialResult{at("", shared(db(everywhere...)))},
			func(t *traceResult) { t.findings = []string{"one: node two answers, but not to packets of 1450 bytes"} },
			"one: node two answers, but not to packets of 1450 bytes", "but not to packets",
		},
		"DNS does not respond":              {"db:6379", nil, func(t *traceResult) { t.lookupFailure = "nobody answers" }, "web.1 on one looks up db and gets no response", "web.1 cannot look up db: nobody answers"},
		"unknown name":                      {"db:6379", nil, nil, "web.1 on one cannot resolve db", "cannot resolve db: no service has that name"},
		"unknown name without external DNS": {"db:6379", nil, func(t *traceResult) { t.internal = true }, "web.1 on one cannot resolve db", "cannot use external DNS"},
		"no common network": {
			"db:6379", nil, func(t *traceResult) { t.known = &unresolvedService{name: "db", networks: []string{"back"}} }, "web.1 on one cannot resolve db",
			`web and db have no network in common: connect web with "muster service update --network-add back web"`,
		},
		"no common network and no DNS response": {
			"db:6379", nil, func(t *traceResult) { t.known, t.lookupFailure = &unresolvedService{name: "db"}, "nobody answers" },
			"web.1 on one looks up db and gets no response", "web and db have no network in common",
		},
		"own node with host access": {
			"10.9.0.254:22",
			[]dialResult{at(refused, place{kind: nodeAddress, name: "one", own: true})},
			func(t *traceResult) { t.hostAccess = true },
			"10.9.0.254:22/tcp: connection refused", "does not respond to web.1: connection refused",
		},
		"destination in host network": {
			"db:6379", nil, func(t *traceResult) { t.known = &unresolvedService{name: "db", networks: []string{"host"}} }, "web.1 on one cannot resolve db",
			"service db uses network host, which has no service discovery",
		},
		"only the source has a network": {
			"db:6379", nil, func(t *traceResult) { t.known = &unresolvedService{name: "db"} }, "web.1 on one cannot resolve db",
			`connect db with "muster service update --network-add front db"`,
		},
		"no network at all": {
			"db:6379", nil, func(t *traceResult) { t.known, t.networks = &unresolvedService{name: "db"}, nil }, "web.1 on one cannot resolve db", `create one with "muster network create"`,
		},
		"name of a service without tasks": {
			"tasks.db:6379", nil, func(t *traceResult) { t.known = &unresolvedService{name: "db", networks: []string{"front"}} }, "web.1 on one cannot resolve tasks.db", "service db has no task",
		},
		"name not yet applied on the node": {
			"db:6379", nil, func(t *traceResult) {
				t.known = &unresolvedService{name: "db", networks: []string{"front"}, place: place{backends: []backend{db()}}}
			}, "web.1 on one cannot resolve db", "one has not applied that yet",
		},
	} {
		t.Run(name, func(t *testing.T) {
			tr := traceTo(t, tt.to, tt.dials...)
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
