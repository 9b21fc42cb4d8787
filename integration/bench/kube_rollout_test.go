package bench

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/peer"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/pack"
)

// BenchmarkKubeRollout times "kubectl set image" and "kubectl rollout status" for a Deployment with the default
// strategy, on one muster node and on one Kubernetes node. Both nodes already have the images.
func BenchmarkKubeRollout(b *testing.B) {
	clusters := startKubeNodes(b, pack.Nginx(oldImage), pack.Nginx(newImage))
	for _, replicas := range []int{3, 30} {
		b.Run(fmt.Sprint(replicas, "Replicas"), func(b *testing.B) {
			var all []contender
			for _, k := range clusters {
				all = append(all, k.rollout(b, replicas))
			}
			compareCold(b, rounds, all[0], all[1:]...)
		})
	}
}

// kubeNode is a cluster of one node that serves the Kubernetes API.
type kubeNode struct {
	engineCluster
	kubeconfig string
}

// startKubeNodes starts a Kubernetes control plane with a kubelet, and then the muster nodes. All get the images.
func startKubeNodes(b *testing.B, images ...pack.Image) []kubeNode {
	b.Helper()
	kubernetes := newEngineCluster(b, "kubernetes", nodes.Config{Nodes: 1})
	all := []kubeNode{{kubernetes, peer.Kubernetes(b, kubernetes.Nodes[0], "", images...).Config}}
	for _, c := range startVersions(b, nodes.Config{Nodes: 1, Flags: []string{kubectl.Flag}}) {
		c.load(b, images...)
		all = append(all, kubeNode{c, kubectl.New(b, c.Nodes[0]).Config})
	}
	return all
}

// kubectl runs kubectl, which must succeed, and returns its output.
func (k kubeNode) kubectl(b *testing.B, args ...string) string {
	b.Helper()
	host := k.Nodes[0]
	args = append([]string{"--kubeconfig", k.kubeconfig, "--cache-dir", filepath.Join(host.Dir, "kubectl")}, args...)
	out, err := host.Output(b.Context(), needs.Cached(b, "kube-clients/bin/kubectl"), args...)
	if err != nil {
		b.Fatal(err)
	}
	return out
}

// awaitNoPods waits until the deleted pods and their containers are gone.
func (k kubeNode) awaitNoPods(b *testing.B) {
	b.Helper()
	awaitTeardown(b, k.Fleet)
	nodes.Eventually(b, "the pods to be deleted", fleet.Converge, func() error {
		if left := k.kubectl(b, "get", "pods", "-o", "name"); left != "" {
			return fmt.Errorf("%s has %s", k.name, left)
		}
		return nil
	})
}

// rollout returns a contender that creates a Deployment, changes its image and deletes it.
func (k kubeNode) rollout(b *testing.B, replicas int) contender {
	b.Helper()
	run := func(args ...string) string { return k.kubectl(b, args...) }
	return contender{k.name, func(measure stopwatch) {
		run("create", "deployment", "web", "--image", oldImage, "--port", "80", "--replicas", fmt.Sprint(replicas))
		run("rollout", "status", "deployment/web", "--timeout", "3m")
		measure("rollout", func() {
			run("set", "image", "deployment/web", "nginx="+newImage)
			run("rollout", "status", "deployment/web", "--timeout", "3m")
		})
		pods := run("get", "pods", "-o", `jsonpath={range .items[*]}{.spec.containers[0].image} {.status.phase}{"\n"}{end}`)
		if strings.Count(pods, newImage+" Running") != replicas {
			b.Fatalf("%s does not run %d updated pods:\n%s", k.name, replicas, pods)
		}
		run("delete", "deployment/web")
		k.awaitNoPods(b)
	}}
}
