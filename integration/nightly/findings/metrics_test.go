package findings

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

const metricsToken = "0123456789abcdef"

// TestStatsAndMetrics checks that the resource usage of real containers appears in "muster stats" on another node, and
// in a real Prometheus that is configured as in docs/guides/monitoring.md.
func TestStatsAndMetrics(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "prometheus", "promtool")
	p := prometheus{dir: t.TempDir()}
	c := fleet.Start(t, 2, 1, "--metrics-addr", ":9323", "--metrics-token-file", p.put(t, "metrics.token", metricsToken))
	manager, worker := c.Nodes[0], c.Nodes[1]
	p.start(t, c)
	c.Load(pack.Busybox("busybox:latest"))
	manager.MustMuster("network", "create", "back")
	// The task uses 20 MiB, serves 1 MB and runs a busy loop. One of its processes is OOM-killed.
	manager.MustMuster("service", "create", "-q", "--name", "busy", "--constraint", "node.role==worker", "-p", "8080:80", "--network", "back",
		"--route", "host=busy.test,port=80,tls=internal", "--limit-cpu", "0.1", "--limit-memory", "40m", "busybox", "sh", "-c",
		"dd if=/dev/zero of=/dev/shm/held bs=1M count=20; dd if=/dev/zero of=/dev/null bs=100M count=1; nslookup -type=a busy; "+
			"dd if=/dev/zero of=/mb bs=1000000 count=1; httpd -h /; while :; do :; done")
	manager.MustMuster("service", "create", "-d", "--name", "greedy", "--constraint", "node.role==manager", "--restart-delay", "1s",
		"--limit-memory", "20m", "busybox", "dd", "if=/dev/zero", "of=/dev/null", "bs=100M", "count=1")

	// The loaded image gets the metrics of a volume's backups.
	key := filepath.Join(p.dir, "backup.key")
	manager.MustMuster("swarm", "backup", "keygen", key)
	manager.MustMuster("swarm", "backup", "schedule", "set", "-R", key+".pub", "--volumes", filepath.Join(p.dir, "backups"))

	worker.MustMuster("volume", "create", "--standby", manager.Name, "--backup", "off", "mirrored")

	// A host process on the published port gives the worker a finding.
	shadowed, err := worker.Listen(t.Context(), ":8080")
	if err != nil {
		t.Fatal(err)
	}
	defer shadowed.Close()

	t.Run("stats", func(t *testing.T) {
		nodes.Eventually(t, "a download", fleet.Converge, func() error {
			_, err := c.Clients[0].Get(fmt.Sprintf("http://%s:8080/mb", manager.Addr))
			return err
		})
		want := regexp.MustCompile(`^busy.1 node2 1?\d\.\d\d% 2[\d.]+MiB / 40MiB [\d.]+k?B / [\d.]+MB pids 2 throttled [1-9][\d.]+% oom 1\n$`)
		nodes.Eventually(t, want.String(), fleet.Converge, func() error {
			if out := manager.MustMuster("stats", "--no-stream", "busy", "--format",
				"{{.Name}} {{.Node}} {{.CPUPerc}} {{.MemUsage}} {{.NetIO}} pids {{.PIDs}} throttled {{.Throttled}} oom {{.OOMKills}}"); !want.MatchString(out) {
				return fmt.Errorf("stats printed %q", out)
			}
			return nil
		})
	})
	t.Run("no service can take the port", func(t *testing.T) {
		if r := manager.Muster("service", "create", "-d", "-p", "9323:80", "busybox"); !strings.Contains(r.Stderr, "listens on it") {
			t.Errorf("%+v", r)
		}
	})
	t.Run("every component exports metrics", func(t *testing.T) {
		p.await(t, "sum(up) == 2", "muster_dispatcher_sessions == 2", "sum(muster_node_ready) == 2",
			"muster_raft_commit_index > 0", "muster_raft_fsync_duration_seconds_sum > 0", "muster_scheduling_delay_seconds_sum > 0",
			"muster_mesh_sync_duration_seconds_sum > 0", `muster_dns_queries_total{result="cluster"} > 0`,
			`rate(muster_task_cpu_usage_seconds_total{service="busy",slot="1",node="node2"}[1m]) > 0`)
	})
	t.Run("a route counts its requests", func(t *testing.T) {
		transport := &http.Transport{DialContext: fleet.RoundRobin(&c.Clients[0].Namespace, manager), DisableKeepAlives: true}
		nodes.Eventually(t, "a redirect to HTTPS", fleet.Converge, func() error {
			request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://busy.test/mb", nil)
			if err != nil {
				return err
			}
			response, err := transport.RoundTrip(request)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			if response.Header.Get("Location") != "https://busy.test/mb" {
				return errors.New(response.Status)
			}
			return nil
		})
		p.await(t, `muster_route_requests_total{host="busy.test",service="busy",code="3xx"} > 0`,
			`muster_route_certificate_expiry_timestamp_seconds{host="busy.test"} > time()`)
	})
	l, err := worker.Listen(t.Context(), ":9099")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	t.Run("a worker exports its findings", func(t *testing.T) {
		manager.MustMuster("service", "create", "-d", "--replicas", "0", "-p", "9099:80", "busybox")
		p.await(t, `muster_node_finding{code="port-taken",severity="warning"} == 1`)
	})
	t.Run("an alert fires", func(t *testing.T) {
		p.await(t, `ALERTS{alertname="MusterOutOfMemory",alertstate="firing",service="greedy"}`,
			`muster_finding{code="out-of-memory",severity="error",kind="service",subject="greedy"} == 1`,
			`muster_finding{code="port-taken",subject="node2"} and on (code) muster_node_finding`)
	})
	t.Run("a silence ends the alert", func(t *testing.T) {
		manager.MustMuster("findings", "silence", "out-of-memory", "greedy", "--reason", "known")
		p.await(t, `muster_silenced{code="out-of-memory",service="greedy"}`,
			`absent(muster_finding{code="out-of-memory",subject="greedy"})`,
			`absent(ALERTS{alertname="MusterOutOfMemory",service="greedy"})`)
	})
	t.Run("promtool accepts the metrics", func(t *testing.T) {
		lintMetrics(t, manager)
		lintMetrics(t, worker)
	})
	t.Run("documented metrics match exported metrics", func(t *testing.T) {
		name, page := regexp.MustCompile(`\bmuster_\w+`), story.Document(t, "reference/metrics.md")
		p.await(t, name.FindAllString(story.Document(t, "monitoring/alerts.yml")+story.Document(t, "monitoring/grafana.json"), -1)...)
		for _, family := range name.FindAllString(page, -1) {
			p.await(t, family+" or "+family+"_bucket")
		}
		families, err := p.in.Get(story.PrometheusAPI + "metadata")
		if err != nil {
			t.Fatal(err)
		}
		for _, family := range name.FindAllString(families, -1) {
			if !strings.Contains(page, family) {
				t.Errorf("docs/reference/metrics.md does not document %s", family)
			}
		}
	})
	t.Run("every panel has data", func(t *testing.T) {
		var dashboard struct {
			Panels []struct{ Targets []struct{ Expr string } }
		}
		variables := strings.NewReplacer("$job", "muster", "$service", ".+", "$__rate_interval", "1m")
		if err := json.Unmarshal([]byte(variables.Replace(story.Document(t, "monitoring/grafana.json"))), &dashboard); err != nil || len(dashboard.Panels) == 0 {
			t.Fatal("no panels:", err)
		}
		for _, panel := range dashboard.Panels {
			for _, target := range panel.Targets {
				p.await(t, target.Expr)
			}
		}
	})
	t.Run("a stopped daemon causes a warning and stats resume after restart", func(t *testing.T) {
		worker.Stop()
		if r := manager.Muster("stats", "--no-stream"); r.Exit != 0 || !strings.Contains(r.Stderr, "the tasks of node node2 are omitted") {
			t.Errorf("%+v", r)
		}
		worker.Start()
		nodes.Eventually(t, "the network counters from before the daemon restart", fleet.Converge, func() error {
			if r := worker.Muster("stats", "--no-stream", "--format", "{{.NetIO}}", "self"); !strings.HasSuffix(r.Stdout, "MB\n") {
				return fmt.Errorf("%+v", r)
			}
			return nil
		})
	})
}

func lintMetrics(t *testing.T, n *nodes.Node) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://127.0.0.1:9323/metrics", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+metricsToken)
	resp, err := (&http.Transport{DialContext: n.Dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}).RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	lint := exec.CommandContext(t.Context(), "promtool", "check", "metrics")
	lint.Stdin = resp.Body
	if out, err := lint.CombinedOutput(); err != nil {
		t.Errorf("%s: %v:\n%s", n.Name, err, out)
	}
}

// prometheus is a server on a host outside the cluster.
type prometheus struct {
	dir string
	in  *nodes.Namespace
}

func (p *prometheus) put(t *testing.T, name, content string) (path string) {
	t.Helper()
	path = filepath.Join(p.dir, name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func (p *prometheus) start(t *testing.T, c *fleet.Fleet) {
	t.Helper()
	p.in = &c.Clients[0].Namespace
	here := strings.NewReplacer("15s", "1s", "192.0.2.10", c.Nodes[0].Addr.String(), "192.0.2.11", c.Nodes[1].Addr.String())
	config := p.put(t, "prometheus.yml", here.Replace(story.Document(t, "monitoring/prometheus.yml")))
	p.put(t, "alerts.yml", story.Document(t, "monitoring/alerts.yml"))
	p.put(t, "muster-ca.pem", c.Nodes[0].MustMuster("swarm", "ca"))
	if out, err := nodes.Output(t.Context(), "promtool", "check", "config", config); err != nil {
		t.Fatal(err, out)
	}
	server := p.in.Command(t.Context(), "prometheus", "--config.file", config, "--storage.tsdb.path", filepath.Join(p.dir, "data"),
		"--web.listen-address", "127.0.0.1:9090", "--log.level", "warn")
	server.Stderr = t.Output()
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // it was killed
}

// await waits until each query has had a result.
func (p *prometheus) await(t *testing.T, queries ...string) {
	t.Helper()
	for _, query := range queries {
		nodes.Eventually(t, query, fleet.Converge, func() error {
			body, err := p.in.Get(story.PrometheusAPI + "query?query=" + url.QueryEscape(query))
			if err == nil && !strings.Contains(body, `"value"`) {
				return fmt.Errorf("the response has no value: %s", body)
			}
			return err
		})
	}
}
