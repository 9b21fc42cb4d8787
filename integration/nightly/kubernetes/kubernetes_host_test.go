package kubernetes

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/muster/muster/integration/internal/kubeuser"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/pack"
)

// startKubePair starts a manager and a worker that have the busybox image.
func startKubePair(t *testing.T) *kubeuser.User {
	t.Helper()
	c := fleet.Start(t, 2, 1, kubectl.Flag)
	c.Load(pack.Busybox("busybox:latest"), c.Nodes...)
	return &kubeuser.User{Client: kubectl.New(t, c.Nodes[0]), T: t, Fleet: c}
}

// TestKubernetesHostNetwork calls Services from a pod in the host network of a worker.
func TestKubernetesHostNetwork(t *testing.T) {
	t.Parallel()
	k := startKubePair(t)
	shell := func(script string) []string { return []string{"exec", "client", "--", "sh", "-c", script} }
	fetch := func(address string) []string { return shell("timeout 3 wget -qO- " + address + " || echo blocked") }
	k.Must("apply", "-f", "testdata/hostnetwork.yaml")
	k.Must("wait", "--for=condition=Ready", "pods", "--all", kubeuser.Timeout)

	t.Log("the pod's first lookup succeeds, and the pod reaches the API and the Services on both nodes")
	k.Await(`Name:\s+kubernetes.default.svc.cluster.local\s+Address: 127.0.0.12`, "logs", "client")
	k.Await(`^open`, shell("nc -w 3 kubernetes.default.svc 443 </dev/null && echo open")...)
	k.Await(`^near`, fetch("near")...)
	k.Await(`^far`, fetch("far.default.svc")...)
	k.Await(`^far`, fetch("headless:8080")...)

	t.Log("a NetworkPolicy applies to other nodes, but not to the pod's own node")
	k.Apply("apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: deny}\nspec: {podSelector: {}}")
	k.Await(`^blocked`, fetch("far")...)
	k.Await(`^near`, fetch("near")...)
}

// TestKubernetesPrometheus scrapes the API and the nodes from a pod, directly and through the node proxy. Debian's
// Prometheus has no Kubernetes discovery, so the test lists the targets that discovery would find.
func TestKubernetesPrometheus(t *testing.T) {
	t.Parallel()
	k := startKubePair(t)
	k.Fleet.Load(pack.Image{
		Name: "prometheus:latest", Packages: []string{"prometheus", "busybox-static"}, Without: []string{"adduser", "libjs", "fonts"},
		Config: v1.Config{Env: []string{"PATH=/usr/bin:/bin"}},
	}, k.Fleet.Nodes[1])
	const kubelet = `{.status.addresses[?(@.type=="InternalIP")].address}:{.status.daemonEndpoints.kubeletEndpoint.Port}`
	kubelets := strings.Fields(k.Must("get", "nodes", "-o", "jsonpath={range .items[*]}"+kubelet+" {end}"))
	const account, api = "/var/run/secrets/kubernetes.io/serviceaccount/", "kubernetes.default.svc:443"
	job := func(name, path string, targets ...string) string {
		return fmt.Sprintf(`
- {job_name: %s, metrics_path: %s, scheme: https, static_configs: [{targets: ["%s"]}],
   bearer_token_file: %[4]stoken, tls_config: {ca_file: %[4]sca.crt, insecure_skip_verify: %t}}`,
			name, path, strings.Join(targets, `", "`), account, targets[0] != api)
	}
	config := "global: {scrape_interval: 3s}\nscrape_configs:" + job("api", "/metrics", api) +
		job("kubelet", "/metrics", kubelets...) + job("cadvisor", "/metrics/cadvisor", kubelets...) +
		job("proxied-kubelet", "/api/v1/nodes/node1/proxy/metrics", api) + job("proxied-cadvisor", "/api/v1/nodes/node1/proxy/metrics/cadvisor", api)
	k.Must("create", "configmap", "prometheus", "--from-literal=prometheus.yml="+config)
	k.Must("apply", "-f", "testdata/prometheus.yaml")
	k.Must("wait", "--for=condition=Ready", "pods", "--all", kubeuser.Timeout)

	for _, query := range []string{
		`count(up == 1) == 7`,
		`count(machine_memory_bytes{job="cadvisor"} > 0) == 2`,
		`container_memory_working_set_bytes{job="cadvisor",namespace="default",pod="load",container="large",image=~".*busybox.*"} > 20e6`,
		`container_memory_working_set_bytes{job="proxied-cadvisor",container="busy"} < 20e6`,
		`container_memory_usage_bytes{container="large"} >= container_memory_cache > 20e6 and container_memory_rss < 20e6`,
		`rate(container_cpu_usage_seconds_total{container="busy"}[15s]) > 0 < 0.1`,
		`container_cpu_cfs_throttled_periods_total{container="busy"} > 0`,
		`container_network_receive_bytes_total{pod="prometheus"} > 0`,
	} {
		k.Await(`"value"`, "exec", "prometheus", "--", "busybox", "wget", "-qO-", story.PrometheusAPI+"query?query="+url.QueryEscape(query))
	}
}
