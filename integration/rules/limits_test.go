package rules

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/internal/goldentest"
)

// limit is an entry of docs/reference/limits.md. In its value, unit(dir.Name) stands for the constant Name of the package
// in dir, which formatLimit formats in that unit.
type limit struct{ label, value string }

var limitSections = []struct {
	title  string
	limits []limit
}{
	{"Names and text", []limit{
		{"Service or network name", "size(proto/spec.maxName)"},
		{"Stack name", "size(proto/stack.maxName)"},
		{"Secret or config name", "size(proto/spec.maxFileName)"},
		{"Volume name", "size(proto/spec.maxVolumeName)"},
		{"Sidecar or init container name", "size(proto/spec.maxContainerName)"},
		{"Hostname", "size(proto/spec.maxHostname)"},
		{"User name", "size(proto/access.maxName)"},
		{"Context name", "size(client/contexts.maxName)"},
		{"Label key, node label value", "size(proto/spec.maxLabelKey)"},
		{"Task label key", "size(proto/spec.maxTaskLabelKey)"},
		{"Argument or environment variable", "size(internal/text.MaxWord)"},
		{"Any other string in a spec", "size(internal/text.MaxAsked)"},
		{"Env file, PEM file, `daemon.yaml` or `config.json`", "size(internal/textfile.MaxSize)"},
	}},
	{"Services and stacks", []limit{
		{"Replicas", "count(proto/spec.MaxReplicas)"},
		{"Containers per task", "count(proto/spec.maxContainers)"},
		{"Networks per task", "count(proto/spec.maxNetworks)"},
		{"Mounts per container", "count(proto/spec.maxMounts)"},
		{"Options per tmpfs", "count(proto/spec.maxTmpfsOptions)"},
		{"Secrets and configs per container", "count(proto/spec.maxFiles)"},
		{"Dependencies per service", "count(proto/spec.maxDependencies)"},
		{"Entries in a service's allow list", "count(proto/spec.maxCallers)"},
		{"NetworkPolicy (peer, port) combinations per workload", "count(proto/spec.maxIsolatedCallers)"},
		{"Ports of a Kubernetes Service", "count(proto/spec.maxBalancerPorts)"},
		{"Addresses of a Service without a selector", "count(proto/spec.maxBalancerAddresses)"},
		{"Claims of a StatefulSet", "count(gateway/kube/internal/translate.maxClaims)"},
		{"StatefulSet name", "size(gateway/kube/internal/translate.maxStatefulSetName)"},
		{"Requirements per label selector", "count(internal/kube/selector.maxRequirements)"},
		{"Values per selector requirement", "count(internal/kube/selector.maxValues)"},
		{"Allowed CIDR ranges per published port", "count(proto/spec.maxAllowed)"},
		{"Taints, tolerations, affinities", "count(proto/spec.maxTaints) each"},
		{"Node selectors, node preferences, task affinities", "count(proto/spec.maxSelectors) each"},
		{"Priority", "±count(proto/spec.MaxPriority)"},
		{"Memory limit", "at least size(proto/spec.minMemory)"},
		{"Restart, update and health check durations", "duration(proto/spec.longest)"},
		{"Queued runs per job", "count(proto/job.maxQueued)"},
		{"Arguments of a job run", "size(proto/spec.maxRunArgs)"},
		{"Secret", "size(proto/file.maxSecretSize)"},
		{"Config", "size(proto/file.maxConfigSize)"},
		{"Objects per stack", "count(proto/stack.MaxObjects)"},
		{"Compose file", "size(internal/textfile.MaxSize), count(convert/compose/model.maxDepth) nesting levels"},
		{"One write, such as a service spec or stack deploy", "size(raftstore/state.MaxCommand)"},
		{"One Kubernetes write, including each workload's copy of a Secret or ConfigMap", "size(raftstore/state.MaxDocumentCommand)"},
	}},
	{"Nodes and networks", []limit{
		{"Nodes", "count(raftstore/state.maxNodeIndex)"},
		{"Node description, including daemon labels", "size(dispatcher.maxDescription)"},
		{"Generic resources per node", "count(proto/resource.maxKinds) kinds, count(proto/resource.maxNames) names each"},
		{"Attachments of standalone containers to cluster networks", "count(raftstore/state.maxEndpoints) per node"},
		{"Default subnet", "/count(proto/spec.DefaultSubnetBits), ingress /count(manager/allocator/ipam.ingressBits)"},
		{"Automatically published ports", "port(proto/port.firstIngress) to port(proto/port.lastIngress)"},
		{"Packets queued for services at zero replicas", "count(ingress/hold.maxPerService) per service, count(ingress/hold.maxPackets) per node"},
		{"Exec, attach and debug sessions", "count(worker/inside.maxOfTask) per task, count(worker/inside.maxSessions) for all tasks of a node, count(worker/inside.maxStandalone) for all its standalone containers"},
		{"Connections per `port-forward` port", "count(cli/inside.maxConnections)"},
		{"Volumes per move", "count(manager/api/volume.maxMoved)"},
		{"Tasks per rebalance", "count(manager/api/service.maxMoves)"},
		{"Encryption recipients per backup", "count(proto/backup.maxRecipients)"},
		{"Silences of findings", "count(raftstore/state.maxSilences), and count(raftstore/state.maxSilencesPerUser) for each user; " +
			"a reason has up to count(internal/finding/silence.maxReason) bytes"},
		{"Receivers of notifications", "count(raftstore/state.maxReceivers), each with count(manager/internal/notify.maxQueue) queued notifications and count(manager/internal/notify.maxOpen) open findings"},
		{"`--tls-san` names", "count(proto/spec.maxTLSSANs)"},
		{"External CAs", "count(proto/spec.maxExternalCAs)"},
	}},
	{"HTTP proxy", []limit{
		{"Routes", "count(proto/spec.MaxRoutes) per service, and as many per host name"},
		{"Hosts with a route or a certificate", "count(proto/spec.MaxHosts)"},
		{"Path of a route", "size(proto/spec.maxRoutePath)"},
		{"Certificate chain and key", "size(proto/spec.MaxKeyPair)"},
		{"Route option", "count(proto/spec.maxOptionValues) values of size(proto/spec.maxOptionLength)"},
		{"htpasswd file", "size(internal/route/htpasswd.MaxSize); passwords of count(internal/route/htpasswd.maxPassword) bytes"},
		{"Trusted proxies", "count(proto/spec.maxAllowed) prefixes"},
		{"Concurrent ACME orders", "count(manager/internal/certificates.maxOrders)"},
		{"Client connections per port and node", "count(ingress/proxy/internal/server.maxConnections), and count(ingress/proxy/internal/server.maxConnectionsEach) per address that is not a trusted proxy"},
		{"Request header", "size(ingress/proxy/internal/server.maxHeader), within duration(ingress/proxy/internal/server.headerTimeout)"},
		{"Stalled request body or response", "duration(ingress/proxy/internal/server.stallTimeout)"},
		{"Wait for the remaining request body after an early response", "duration(ingress/proxy/internal/server.headerTimeout)"},
		{"Idle client connection", "duration(ingress/proxy/internal/server.idleTimeout)"},
		{"Wait for a service at zero replicas", "duration(ingress/proxy/internal/server.wakeTimeout)"},
	}},
	{"Registries", []limit{
		{"Concurrent pulls per node", "count(worker/images.maxTransfers), with count(worker/images.maxBlobs) layers each"},
		{"Stalled pull or push", "duration(internal/image/registryhosts.DefaultStall) by default"},
		{"Task waiting for a rate-limited registry", "duration(worker/task.throttleTimeout)"},
	}},
	{"Builds", []limit{
		{"Build cache", "size(daemon/internal/builder.DefaultCacheBytes) by default"},
		{"Age of an unused cache record", "duration(cmd/helpers/muster-builder.maxCacheAge)"},
	}},
	{"History and logs", []limit{
		{"Earlier specs per service", "count(proto/rollout.MaxHistory)"},
		{"Revisions per stack", "count(proto/stack.MaxRevisions)"},
		{"Task history per slot", "count(proto/spec.DefaultHistoryLimit) by default"},
		{"Run history per job", "count(proto/spec.DefaultRunHistory) by default, at most count(proto/spec.MaxRunHistory)"},
		{"Event history", "count(raftstore/journal.MaxEvents) events, size(raftstore/journal.maxBytes) compressed or duration(manager/api/events.MaxAge)"},
		{"Timeline", "count(raftstore/journal/milestone.MaxClosed) entries or size(raftstore/journal/milestone.maxBytes) compressed"},
		{"Open findings in the timeline", "count(manager/internal/timeline.maxOpen)"},
		{"Entries in one timeline", "count(manager/internal/timeline.maxEntries)"},
		{"Resource usage history", "duration(proto/usage.Retention) per task, duration(internal/api/samples.Retention) per service"},
		{"Tasks and services in one metrics scrape", "count(internal/metric.MaxObjects) each"},
		{"Audit log per node", "size(daemon/auditlog.DefaultSize) by default, at most size(daemon/auditlog.MaxSize)"},
		{"Log files per container", "count(worker/tasklog.defaultMaxFiles) files of size(worker/tasklog.defaultMaxSize) by default, at most count(proto/logdriver.maxFiles) files"},
		{"Line sent to a log driver", "size(worker/tasklog.maxLine), then split"},
		{"Line searched by `logs --grep`", "size(worker/tasklog.maxGrepLine), then split and marked `[...]`"},
		{"Pattern of `logs --grep`", "size(proto/loggrep.maxPattern)"},
	}},
	{"Users and APIs", []limit{
		{"Users", "count(raftstore/state.maxUsers)"},
		{"Roles per user", "count(proto/access.maxGrants)"},
		{"Revoked tokens whose owner the audit log can identify", "count(proto/access.maxRevoked) per user"},
		{"Credentials per user", "count(proto/access.maxCredentials)"},
		{"Token or user certificate lifetime", "duration(proto/access.maxTTL)"},
		{"OpenID Connect logins per user", "count(proto/oidc.maxLogins), each for duration(proto/oidc.maxTTL)"},
		{"OpenID Connect group mappings", "count(proto/oidc.maxGroups)"},
		{"Age of an ID token", "duration(proto/oidc.maxAge)"},
		{"Trusts per user", "count(internal/api/trust.maxTrusts), each with count(internal/api/trust.maxClaims) claims and a CA of size(internal/api/trust.maxCA)"},
		{"CI logins per user", "count(proto/access.maxCILogins), each for duration(internal/api/trust.maxTTL)"},
		{"Age of a CI job's ID token", "duration(internal/api/trust.maxAge)"},
		{"Used, unexpired ID tokens per user", "count(internal/api/trust.maxUsedTokens)"},
		{"Failed logins per address", "count(manager/login.maxFailures) in duration(manager/login.failurePeriod)"},
		{"Managers per context", "count(client/contexts.maxHosts)"},
		{"User connections per manager", "count(dispatcher/listen.maxUsers) total, count(dispatcher/listen.maxUsersEach) per user"},
		{"gRPC message", "size(proto/call.MaxMessage), or size(daemon/node.maxAnonymousMessage) if unauthenticated"},
		{"gRPC list page", "count(proto/page.Most) items, size(proto/page.MostBytes)"},
		{"Filters per query", "count(proto/event.maxFilters) for events, count(proto/audit.maxFilters) for the audit log"},
		{"Engine API JSON body", "size(gateway/docker/rest.maxBody), count(gateway/docker/rest.maxValues) values"},
		{"Engine API connections per listener", "count(gateway/docker.maxConnections) total, count(gateway/docker.maxConnectionsPerAddr) per address"},
		{"Kubernetes API connections", "count(daemon/internal/kubefront.maxConnections) total, count(daemon/internal/kubefront.maxConnectionsPerAddr) per address"},
		{"Kubernetes API request", "size(gateway/kube/internal/server.maxBody), duration(gateway/kube/internal/server.requestTimeout)"},
		{"Concurrent Kubernetes API requests per manager", "count(gateway/kube/internal/server.maxReads) reads, count(gateway/kube/internal/server.maxWrites) writes, count(gateway/kube/internal/server.maxStreams) watches and streams"},
		{"Concurrent reads and writes per service account and manager", "count(gateway/kube/internal/server.maxPerAccount)"},
		{"Kubernetes Lease or Event", "size(manager/internal/kubeapi.maxVolatile)"},
		{"Written Kubernetes Events per namespace", "count(manager/internal/kubeapi.maxEvents)"},
		{"Changes kept for Kubernetes watches", "size(gateway/kube/internal/cache.historyBytes), or size(gateway/kube/internal/cache.burstBytes) if under duration(gateway/kube/internal/cache.burstAge) old"},
	}},
	{"Dashboard", []limit{
		{"Audit records per page", "count(gateway/dashboard/internal/admin.recordsPerPage)"},
		{"Audit records shown with the same timestamp", "count(gateway/dashboard/internal/admin.maxTies)"},
		{"Compose file in the editor", "size(gateway/dashboard/internal/stack.maxFile), count(convert/compose/model.maxDocuments) YAML documents"},
		{"Variables in the editor", "size(gateway/dashboard/internal/stack.maxVariables)"},
		{"Compose file after reference expansion", "size(convert/compose/model.maxExpanded)"},
		{"Compose files parsed concurrently", "count(gateway/dashboard/internal/stack.maxLoads)"},
		{"Config content shown", "size(gateway/dashboard/internal/file.maxShown)"},
		{"Nodes in the container list", "count(gateway/dashboard/internal/container.maxNodes), with a timeout of duration(gateway/dashboard/internal/container.nodeTimeout) each"},
		{"Wait for disk usage", "duration(gateway/dashboard/internal/ui.measureTimeout)"},
		{"Sessions", "count(gateway/dashboard/session.limit) total, count(gateway/dashboard/session.maxSessionsPerUser) per user"},
		{"Session lifetime", "duration(gateway/dashboard/session.Lifetime), or duration(gateway/dashboard/session.IdleTimeout) if idle"},
		{"Unfinished single sign-on attempts", "count(gateway/dashboard/internal/sso.maxPending), each for duration(gateway/dashboard/internal/sso.Lifetime)"},
		{"Single sign-on attempts per address", "count(gateway/dashboard.maxSSOStarts) per minute"},
		{"Lines per chart", "count(gateway/dashboard/internal/chart.maxLines)"},
		{"Deploys marked on a chart, and also findings", "count(gateway/dashboard/internal/observe.maxChartMarks)"},
		{"Services diagnosed per live page", "count(gateway/dashboard/internal/service.maxProblems)"},
		{"Diagnoses per service and user", "one every duration(gateway/dashboard/internal/ui.diagnosisInterval)"},
		{"Concurrent diagnoses", "count(gateway/dashboard/internal/ui.maxDiagnoses)"},
		{"Live pages and shells per session or link role", "count(gateway/dashboard.maxRequests)"},
		{"Log download", "size(gateway/dashboard/internal/observe.maxDownload)"},
	}},
}

var limitConstant = regexp.MustCompile(`(count|port|size|duration)\(([\w/-]+)\.(\w+)\)`)

// TestLimitsPage checks that the page has the entries of limitSections, with the values in the code.
func TestLimitsPage(t *testing.T) {
	scopes := make(map[string]*types.Scope)
	evaluate := func(reference string) string {
		m := limitConstant.FindStringSubmatch(reference)
		unit, dir, name := m[1], m[2], m[3]
		if scopes[dir] == nil {
			scopes[dir] = packageScope(t, dir)
		}
		c, ok := scopes[dir].Lookup(name).(*types.Const)
		if !ok {
			t.Fatalf("there is no constant %s.%s; if it was renamed or moved, update limitSections", dir, name)
		}
		n, ok := constant.Int64Val(constant.ToInt(c.Val()))
		if !ok {
			t.Fatalf("%s.%s is not an integer, or depends on a package other than time", dir, name)
		}
		return formatLimit(unit, n)
	}
	var page strings.Builder
	for _, section := range limitSections {
		fmt.Fprintf(&page, "\n## %s\n\n", section.title)
		for _, l := range section.limits {
			fmt.Fprintf(&page, "- %s: **%s**\n", l.label, limitConstant.ReplaceAllStringFunc(l.value, evaluate))
		}
	}
	goldentest.ComparePage(t, root+"/docs/reference/limits.md", page.String())
}

// packageScope type-checks the declarations of the package in dir. It loads no dependencies and
// ignores the resulting errors, which do not affect self-contained constants.
func packageScope(t *testing.T, dir string) *types.Scope {
	t.Helper()
	fset := token.NewFileSet()
	var files []*ast.File
	for _, pkg := range load(t) {
		if pkg.Dir != dir {
			continue
		}
		for _, file := range pkg.Written(false) {
			parsed, err := parser.ParseFile(fset, filepath.Join(root, file.Path), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, parsed)
		}
	}
	config := types.Config{Importer: timeImporter{}, IgnoreFuncBodies: true, Error: func(error) {}}
	pkg, _ := config.Check(dir, fset, files, nil)
	return pkg.Scope()
}

// timeImporter provides only the units of package time.
type timeImporter struct{}

func (timeImporter) Import(path string) (*types.Package, error) {
	if path != "time" {
		return nil, fmt.Errorf("%s is not loaded", path)
	}
	pkg := types.NewPackage(path, path)
	for name, d := range map[string]time.Duration{"Second": time.Second, "Minute": time.Minute, "Hour": time.Hour} {
		pkg.Scope().Insert(types.NewConst(token.NoPos, pkg, name, types.Typ[types.Int64], constant.MakeInt64(int64(d))))
	}
	pkg.MarkComplete()
	return pkg, nil
}

// formatLimit formats n in the largest unit that represents it exactly.
func formatLimit(unit string, n int64) string {
	switch unit {
	case "port":
		return strconv.FormatInt(n, 10)
	case "size":
		for i, name := range []string{"GiB", "MiB", "KiB"} {
			switch size := int64(1) << (30 - 10*i); {
			case n%size == 0:
				return withCommas(n/size) + " " + name
			case n > size && n%size == size/2:
				return withCommas(n/size) + ".5 " + name
			}
		}
		return withCommas(n) + " bytes"
	case "duration":
		names := []string{"day", "hour", "minute", "second"}
		for i, d := range []time.Duration{24 * time.Hour, time.Hour, time.Minute, time.Second} {
			switch size := int64(d); {
			case n == size:
				return "1 " + names[i]
			case n%size == 0:
				return withCommas(n/size) + " " + names[i] + "s"
			}
		}
		return time.Duration(n).String()
	}
	return withCommas(n)
}

func withCommas(n int64) string {
	if n < 1000 {
		return strconv.FormatInt(n, 10)
	}
	return fmt.Sprintf("%s,%03d", withCommas(n/1000), n%1000)
}
