package integration

import (
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/tools/source"
)

// layers defines the allowed imports, in the notation of Go's own table (go/build/deps_test.go). In
//
//	a, b < c < d
//
// c may import a and b, and d may import c, a and b; "<" is transitive across lines. Packages that
// no "<" connects, such as a and b, may not import each other.
//
// A name is a package, a pattern or, in capitals, a group that exists only in this table. A pattern
// such as cli/* matches each package directly in that directory that has no line of its own, so a
// new CLI noun needs no entry. Packages that match the same pattern may not import each other.
//
// Changing the table is a design decision; docs/architecture.md has its diagram.
const layers = `
	# The contract: what is said on a wire, then the rules about it.
	proto/call/v1 < proto/events/v1 < proto/*/v1;
	proto/call/v1 < proto/cluster/v1, proto/logs/v1;
	proto/cluster/v1, proto/logs/v1 < proto/*/v1 < WIRE;
	proto/*/v1 < proto/containers/v1 < WIRE;
	WIRE < proto/id < proto/* < proto/dependency, proto/rollout, proto/spec < proto/docker < PROTO;
	proto/rollout, internal/text < proto/stack < proto/event < proto/docker;
	WIRE, internal/text < proto/logdriver < proto/spec;
	proto/*, internal/text < proto/configtree < proto/spec;
	proto/spec < proto/autoscale < proto/dependency;
	proto/rollout < proto/dependency;
	proto/spec, proto/stack < proto/access < proto/oidc < PROTO;
	proto/* < proto/role < proto/spec;
	proto/call/v1 < proto/quorum/v1 < proto/*/v1;
	proto/*, internal/text < proto/fields < PROTO;
	proto/event, proto/fields < proto/audit < PROTO;
	WIRE < proto/docker/dockertest;
	proto/*, internal/text < proto/usage < PROTO;
	proto/schedule, proto/* < proto/backup < PROTO;

	# What is about no part of a cluster.
	NOTHING < internal/thread;
	internal/text, internal/thread < internal/archive < worker/*, cli/*;
	NOTHING < internal/chunk < worker/*, manager/api/*, cli/command;
	NOTHING < internal/atomicfile < dispatcher/mtls, internal/sealdb;
	NOTHING < internal/boltfile, internal/seal < internal/sealdb < raftstore/storage, worker/*;
	NOTHING < internal/https < manager/login, cli/*;
	internal/text < internal/s3 < manager/*, manager/api/*;
	NOTHING < internal/histogram < raftstore, ingress/dns;
	NOTHING < internal/quota < cli/dashboard, dispatcher/listen, ingress/gossip, manager/*;
	NOTHING < internal/repeat < raftstore, dispatcher/listen, cli/daemon/metrics;
	PROTO < internal/nodeaddr < dispatcher, cli/daemon/address;
	NOTHING < internal/sharded < dispatcher/*, ingress;
	NOTHING < internal/text < proto/schedule, proto/template < proto/spec;

	# The replicated state. What it is knows nothing of how it is replicated.
	PROTO < raftstore/state < raftstore;
	raftstore/state < raftstore/journal, raftstore/journal/derive < raftstore;
	raftstore/state < raftstore/digest, raftstore/storage < raftstore;
	NOTHING < raftstore/transport < raftstore;
	raftstore/state < raftstore/backup < manager/*, manager/api/*;

	# The wire between managers and workers. The worker's half knows no state.
	PROTO < dispatcher/rpcerror < dispatcher/mtls < dispatcher/listen;
	PROTO < dispatcher/agent;
	raftstore/state < dispatcher/* < dispatcher;
	raftstore < dispatcher;

	# The control plane: calls decide and propose, controllers decide and
	# propose, and neither knows the other. Only manager knows them all.
	raftstore < manager/control;
	raftstore/state < manager/orchestrator/slot, manager/allocator/*;
	manager/allocator/* < manager/allocator;
	raftstore/state < manager/allocator;
	manager/control, manager/orchestrator/slot < manager/orchestrator/restart, manager/scheduler;
	manager/allocator < manager/scheduler;
	raftstore/state < manager/internal/claims < manager/api/once, manager/scheduler;
	manager/scheduler < manager/orchestrator/rebalance < manager;
	manager/orchestrator/restart < manager/orchestrator/*;
	manager/control, dispatcher/mtls < manager/*, manager/ca, manager/gossipkeys;
	manager/ca, manager/gossipkeys, manager/allocator/* < manager/founding;
	raftstore < manager/api/once, manager/api/lookup < manager/api/* < manager/api;
	manager/allocator/*, manager/ca < manager/api/*;
	internal/quota < manager/ca;
	internal/quota, manager/api/once, manager/control < manager/login < manager;
	manager/api/*, dispatcher/mtls < manager/authz < manager/api/user < manager/api;
	manager/api/* < manager/api/stack/plan < manager/api/stack < manager/api;
	manager/*, manager/api, manager/founding, manager/orchestrator/*, manager/scheduler, dispatcher < manager;
	manager/orchestrator/restart, manager/scheduler < manager/why/judge;
	manager/why/judge < manager/health < cli/daemon/node;
	manager/why/judge, manager/api/lookup, dispatcher/listen < manager/why < cli/daemon/node;

	# The node's data plane. It is told what to hold in words of its own.
	NOTHING < ingress/dump < ingress/conntrack, ingress/ruleset < ingress;
	NOTHING < ingress/census, ingress/echo, ingress/namespace < ingress;
	ingress/namespace, ingress/ruleset < ingress/hold < ingress;
	ingress/census, ingress/conntrack, ingress/ruleset < ingress/traffic < cli/daemon/node;
	ingress/namespace < ingress/dns, ingress/wireguard < ingress;
	NOTHING < ingress/dns/names, ingress/dns/upstream < ingress/dns < cli/daemon;

	# The node agent.
	PROTO < worker/* < worker/task, worker/executor/containerd < worker;
	dispatcher/agent, ingress, ingress/dns/names < worker;
	PROTO < worker/logship/driver, worker/tasklog < worker/logship < worker/*;
	worker/* < worker/diskusage < cli/daemon/node;
	NOTHING < worker/init;
	worker/*, ingress < worker/examine < cli/daemon/node;
	worker/task < worker/containers, worker/inside < cli/daemon/node;
	worker/* < worker/executor/enter, worker/executor/session < worker/executor/containerd;
	NOTHING < worker/executor/program < worker/executor/containerd;
	PROTO < worker/executor/confinement, worker/executor/userns < worker/executor/containerd;

	# What people and tools say. Every noun is told apart from every other; what
	# they share stands above the pattern.
	NOTHING < cli/endpoint;
	cli/endpoint, dispatcher/mtls, internal/atomicfile < cli/contexts < cli/command;
	cli/command < cli/flags < cli/help, cli/render < cli/noun, cli/progress < cli/task < cli/logprint;
	cli/render < cli/eventstream < cli/task;
	cli/logprint < cli/prune < cli/*;
	cli/noun < cli/filters < cli/*, cli/service;
	PROTO < cli/dockerapi/convert, cli/dockerapi/removal < cli/dockerapi/*;
	cli/filters, cli/logs, cli/prune < cli/dockerapi/*;
	PROTO < cli/login;
	cli/command < cli/compose/model < cli/compose/keys;
	cli/compose/keys, cli/flags < cli/compose < cli/*;
	cli/render < cli/why < cli/*, cli/service;
	cli/logprint < cli/logs < cli/service;
	cli/logprint, cli/login < cli/* < cli;
	cli/flags < cli/backupfile < cli/backup;
	cli/noun < cli/backup < cli/*;
	cli/noun < cli/upgrade < cli/*;
	PROTO < cli/daemon/program < cli/daemon/node;
	cli/noun < cli/stats < cli/service;
	cli/noun < cli/service/autoscale < cli/service;
	cli/flags, cli/help, cli/render < cli/service/edit, cli/service/text < cli/service;
	cli/logprint, cli/login, cli/noun, cli/progress < cli/service < cli;
	cli/*, internal/quota < cli/dockerapi/rest < cli/dockerapi/* < cli/dockerapi < cli/daemon;
	cli/dockerapi/* < cli/dockerapi/engine < cli/dockerapi;
	cli/compose, cli/service < cli/stack < cli;
	NOTHING < cli/dashboard/assets, cli/dashboard/session < cli/dashboard;
	cli/dashboard/assets, cli/eventstream, cli/logprint, cli/service/edit, cli/service/text < cli/dashboard/view < cli/dashboard < cli;

	# The composition root: the only place that knows every part.
	cli, manager, worker, dispatcher/listen, ingress/gossip, raftstore/transport < cli/daemon/node < cli/daemon < cli/muster;

	# Metrics: the parts count, and only these packages know Prometheus.
	internal/histogram < internal/metric < manager/metrics, cli/daemon/metrics;
	manager/control < manager/metrics < manager;
	dispatcher/mtls, internal/seal < cli/daemon/keystore < cli/daemon/node;
	ingress, internal/atomicfile, proto/spec < cli/daemon/address < cli/daemon/node;
	internal/repeat, manager/* < cli/daemon/auditlog < cli/daemon/node;
	dispatcher/agent, dispatcher/listen, manager/* < cli/daemon/connect < cli/daemon/node;
	dispatcher/mtls, ingress/dns, internal/quota < cli/daemon/metrics < cli/daemon/node;

	# The migration from release c45c217, and its routes.
	dispatcher/rpcerror, raftstore, worker/* < cli/daemon/internal/legacy < cli/daemon/node;

	# What tests alone use.
	NOTHING < internal/goldentest, manager/login/logintest;
	raftstore < raftstore/storetest;
	manager/control < manager/control/controltest;
	raftstore < manager/api/apitest;
	dispatcher/rpcerror < dispatcher/dispatchertest;
	dispatcher/mtls < dispatcher/mtls/mtlstest;
	worker/* < worker/executor/executortest;
	ingress < ingress/ingresstest;
	ingress/wireguard < ingress/wireguard/wireguardtest;
	cli < cli/clitest;
	cli/daemon, worker/executor/executortest < integration/cluster;
	NOTHING < integration/dockercli, integration/load, integration/slowserver;
	NOTHING < integration/checkout < integration/needs, integration/nodes, integration/pack, integration/releases;
	integration/nodes, integration/pack < integration/nodes/fleet, integration/pack/packimage, integration/demo;
	integration/load < integration/nodes/fleet;
	integration/nodes < integration/browser;
	NOTHING < integration, integration/bench, integration/faults, integration/nodes/soak, integration/nodes/stories, integration/scripts;

	NOTHING < tools/source < tools/figures;
	NOTHING < tools/sbom;
	cli/daemon < tools/manual, tools/compat/probe;
	NOTHING < tools/compat;
`

// apart lists lower-layer packages that a package still may not import. The root composes
// components, not their internal subpackages.
var apart = map[string]string{
	"cli/daemon":      "manager/allocator manager/allocator/* manager/orchestrator/*",
	"cli/daemon/node": "manager/allocator manager/allocator/* manager/orchestrator/*",
}

func TestLayers(t *testing.T) {
	order := parseOrder(t, layers)
	for _, pkg := range load(t) {
		place := order.place(pkg.Dir)
		if place == "" {
			t.Errorf("%s has no place in the layers: write it into the table of integration/layers_test.go, right of a '<' behind what it imports (%s)",
				pkg.Dir, strings.Join(ours(t, pkg), ", "))
			continue
		}
		for _, imp := range ours(t, pkg) {
			if order.below(order.place(imp), place) && !matches(apart[place], imp) {
				continue
			}
			t.Errorf("%s may not import %s: %s", pkg.Dir, imp, order.why(place, order.place(imp)))
		}
	}
}

// TestLayersExist fails if the table names a package that does not exist, which would be a typo.
// Patterns may match future packages.
func TestLayersExist(t *testing.T) {
	order := parseOrder(t, layers)
	used := make(map[string]bool)
	for _, pkg := range load(t) {
		used[order.place(pkg.Dir)] = true
	}
	for name := range order {
		if !used[name] && strings.ToUpper(name) != name && !strings.Contains(name, "*") {
			t.Errorf("the table of layers names %s, and there is no such package", name)
		}
	}
}

// TestLayersAreDrawn checks that the diagram in docs/architecture.md shows every directory of the
// top two levels, and that the page links to every DESIGN.md.
func TestLayersAreDrawn(t *testing.T) {
	text, err := os.ReadFile("../docs/architecture.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "\n## Layers\n")
	_, drawing, _ := strings.Cut(section, "```")
	drawing, _, _ = strings.Cut(drawing, "```")
	words := strings.FieldsFunc(drawing, func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') })
	for _, pkg := range load(t) {
		for _, dir := range strings.Split(pkg.Dir, "/")[:min(2, strings.Count(pkg.Dir, "/")+1)] {
			if !slices.Contains(words, dir) {
				t.Errorf("docs/architecture.md, Layers: the drawing does not show %s of %s", dir, pkg.Dir)
			}
		}
		design := path.Join(pkg.Dir, "DESIGN.md")
		if _, err := os.Stat(path.Join("..", design)); err == nil && !strings.Contains(string(text), "../"+design) {
			t.Errorf("docs/architecture.md does not link %s", design)
		}
	}
}

// ours returns the packages of this module that pkg imports, excluding tests.
func ours(t *testing.T, pkg source.Package) (dirs []string) {
	t.Helper()
	all := make(map[string]bool)
	for _, p := range load(t) {
		all[p.Dir] = true
	}
	for _, file := range pkg.Files {
		for _, imp := range file.Imports {
			if all[imp] && !file.Test && !slices.Contains(dirs, imp) {
				dirs = append(dirs, imp)
			}
		}
	}
	slices.Sort(dirs)
	return dirs
}

// order holds, for each name of the table, the names directly below it.
type order map[string][]string

func parseOrder(t *testing.T, table string) order {
	t.Helper()
	var lines []string
	for line := range strings.Lines(table) {
		line, _, _ = strings.Cut(line, "#")
		lines = append(lines, line)
	}
	o := make(order)
	for rule := range strings.SplitSeq(strings.Join(lines, ""), ";") {
		var lower []string
		for group := range strings.SplitSeq(rule, "<") {
			names := strings.FieldsFunc(group, func(r rune) bool { return strings.ContainsRune(", \t\n", r) })
			for _, name := range names {
				o[name] = append(o[name], lower...)
			}
			lower = names
		}
	}
	for name := range o {
		if o.below(name, name) {
			t.Errorf("the table of layers leads from %s to itself", name)
		}
	}
	return o
}

// place returns dir's name in the table: dir itself, else the longest matching pattern, else "".
func (o order) place(dir string) string {
	if _, ok := o[dir]; ok {
		return dir
	}
	best := ""
	for name := range o {
		if ok, _ := path.Match(name, dir); ok && len(name) > len(best) {
			best = name
		}
	}
	return best
}

// below reports whether a chain of "<" connects low to high.
func (o order) below(low, high string) bool {
	return slices.ContainsFunc(o[high], func(name string) bool { return name == low || o.below(low, name) })
}

// matches reports whether dir matches one of the patterns.
func matches(patterns, dir string) bool {
	for pattern := range strings.FieldsSeq(patterns) {
		if ok, _ := path.Match(pattern, dir); ok {
			return true
		}
	}
	return false
}

// why explains in the table's terms why high may not import low.
func (o order) why(high, low string) string {
	switch {
	case high == low:
		return fmt.Sprintf("both are %s; move what they share into a package above that pattern", high)
	case o.below(low, high):
		return "it is a piece of a part: see 'apart' in integration/layers_test.go"
	case o.below(high, low):
		return fmt.Sprintf("the table of integration/layers_test.go has %s < %s, the other way round", high, low)
	}
	return fmt.Sprintf("no '<' in the table of integration/layers_test.go leads from %s to %s", low, high)
}

func TestOrder(t *testing.T) {
	o := parseOrder(t, `a, x/* < b; # a comment
		b < TOP < c, x/y`)
	for pair, want := range map[[2]string]bool{
		{"a", "b"}: true, {"a", "c"}: true, {"x/z", "x/y"}: true, {"x/z", "b"}: true,
		{"b", "a"}: false, {"c", "x/y"}: false, {"x/z", "x/q"}: false, {"x/y", "c"}: false, {"a", "x/z"}: false,
	} {
		if got := o.below(o.place(pair[0]), o.place(pair[1])); got != want {
			t.Errorf("%s below %s: %v, want %v", pair[0], pair[1], got, want)
		}
	}
	if got := o.place("z"); got != "" {
		t.Errorf("z has the place %q", got)
	}
	if len(slices.Collect(maps.Keys(o))) != 6 {
		t.Errorf("the table names %v", slices.Sorted(maps.Keys(o)))
	}
}
