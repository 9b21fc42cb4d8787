package bench

import (
	"bufio"
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/pack"
)

const (
	// These manifests are format strings that take the object's name. The Deployment also takes a replica count and an
	// image.
	kubeDeployment = `{"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": %[1]q}, "spec": {"replicas": %[2]d,
"selector": {"matchLabels": {"app": %[1]q}}, "template": {"metadata": {"labels": {"app": %[1]q}},
"spec": {"containers": [{"name": "app", "image": %[3]q, "ports": [{"containerPort": 80}]}]}}}}`
	kubeService   = `{"apiVersion": "v1", "kind": "Service", "metadata": {"name": %[1]q}, "spec": {"selector": {"app": %[1]q}, "ports": [{"port": 80}]}}`
	kubeConfigMap = `{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": %q}, "data": {"level": "debug"}}`
	kubeSecret    = `{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": %q}, "stringData": {"password": "sesame"}}`
	kubePod       = `{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "many-%[1]d", "labels": {"app": "many"}},
"spec": {"containers": [{"name": "app", "image": "app:1", "ports": [{"containerPort": 80}]}]}}`
)

// hundredObjects returns a manifest of 25 applications, each with a ConfigMap, a Secret, a Deployment and a Service.
func hundredObjects(image string) string {
	var objects strings.Builder
	for i := range 25 {
		name := fmt.Sprint("app", i)
		fmt.Fprintf(&objects, kubeConfigMap+kubeSecret, name, name)
		fmt.Fprintf(&objects, kubeDeployment, name, 1, image)
		fmt.Fprintf(&objects, kubeService, name)
	}
	return objects.String()
}

// kubeRounds is the number of timed runs of each side of a comparison.
const kubeRounds = 7

// alternate times two functions in turns, and reports their medians. The side that runs first changes with each round,
// because a run leaves background work behind. Round 0 fills caches and is not counted.
func alternate(b *testing.B, name string, ours, reference func(round int)) {
	b.Helper()
	sides, took := [2]func(int){ours, reference}, [2][]time.Duration{}
	for round := range kubeRounds + 1 {
		for _, side := range []int{round % 2, 1 - round%2} {
			took[side] = append(took[side], timed(func() { sides[side](round) }))
		}
	}
	report(b, name+"-s", took[0][1:])
	report(b, name+"-reference-s", took[1][1:])
}

// BenchmarkKubeAPI compares muster's Kubernetes API with kube-apiserver and etcd: "kubectl apply" of 100 new objects,
// "kubectl get" of 5,000 pending pods, and the resident memory after each. The reference runs no controllers, so it
// only stores the objects, and its pods are created one by one. muster also creates tasks, tries to schedule them,
// programs the Services in the kernel and writes its audit log.
func BenchmarkKubeAPI(b *testing.B) {
	const pods = 5000
	c := fleet.Start(b, 1, 1, kubectl.Flag)
	manager := c.Nodes[0]
	manager.MustMuster("node", "update", "--availability", "drain", manager.Name)
	reference, referencePIDs := kubectl.Reference(b, c.Clients[0])
	muster := kubectl.New(b, manager)
	front, err := manager.Process("muster-kube")
	if err != nil {
		b.Fatal(err)
	}
	compare := func(name string, run func(k *kubectl.Client, round int)) {
		alternate(b, name, func(round int) { run(muster, round) }, func(round int) { run(reference, round) })
		b.ReportMetric(rss(b, front.PID), name+"-MB")
		b.ReportMetric(rss(b, referencePIDs[0])+rss(b, referencePIDs[1]), name+"-reference-MB")
	}

	for _, k := range []*kubectl.Client{muster, reference} {
		k.Must("create", "namespace", "many")
		for round := range kubeRounds + 1 {
			k.Must("create", "namespace", fmt.Sprint("round", round))
		}
	}
	manifest := hundredObjects("app:1")
	compare("apply", func(k *kubectl.Client, round int) { k.Apply(manifest, "-n", fmt.Sprint("round", round)) })

	muster.Apply(fmt.Sprintf(kubeDeployment, "many", pods, "app:1"), "-n", "many")
	for first := 0; first < pods; first += 500 {
		var objects strings.Builder
		for i := range 500 {
			fmt.Fprintf(&objects, kubePod, first+i)
		}
		reference.Pipe(objects.String(), "create", "-n", "many", "--validate=false", "-f", "-")
	}
	list := func(k *kubectl.Client) error {
		if n := strings.Count(k.Must("get", "pods", "-n", "many", "--no-headers"), "\n"); n != pods {
			return fmt.Errorf("%d pods are listed", n)
		}
		return nil
	}
	nodes.Eventually(b, "all pods", 3*time.Minute, func() error { return list(muster) })
	compare("list", func(k *kubectl.Client, _ int) {
		if err := list(k); err != nil {
			b.Fatal(err)
		}
	})
	compare("list-json", func(k *kubectl.Client, _ int) { k.Must("get", "--raw", "/api/v1/namespaces/many/pods") })
}

// BenchmarkKubeReady measures the time until three replicas are ready, from the start of "kubectl apply" until a watch
// reports them. The reference is "muster service create".
func BenchmarkKubeReady(b *testing.B) {
	c := fleet.Start(b, 3, 1, kubectl.Flag)
	c.Load(pack.Nginx("nginx:1"))
	manager := c.Nodes[0]
	k := kubectl.New(b, manager)
	manager.MustMuster("network", "create", "--driver", "overlay", "plain")
	watch := k.Command(b.Context(), "kubectl", "get", "deployments", "--watch", "-o", `jsonpath={.metadata.name} {.status.availableReplicas}{"\n"}`)
	events, err := watch.StdoutPipe()
	if err := cmp.Or(err, watch.Start()); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = watch.Wait() }) // kubectl is killed when the context is canceled
	lines := bufio.NewScanner(events)
	alternate(b, "ready", func(round int) {
		name := fmt.Sprint("web", round)
		k.Apply(fmt.Sprintf(kubeDeployment, name, 3, "nginx:1"))
		for lines.Text() != name+" 3" {
			if !lines.Scan() {
				b.Fatalf("the watch ended: %v", lines.Err())
			}
		}
	}, func(round int) {
		name := fmt.Sprint("web", round)
		manager.MustMuster("service", "create", "-q", "--name", name, "--replicas", "3", "--network", "plain", "--update-monitor", "0s", "nginx:1")
	})
}
