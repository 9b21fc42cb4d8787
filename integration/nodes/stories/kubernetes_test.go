package stories

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/load"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/pack"
)

// TestKubernetes drives three managers with the real kubectl, Helm and k9s. Each subtest can run alone.
func TestKubernetes(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 3, 3, kubectl.Flag)
	for _, image := range []pack.Image{pack.Nginx("nginx:1"), pack.Nginx("nginx:2"), pack.Busybox("busybox:latest"), pack.Postgres("postgres:latest")} {
		c.Load(image, c.Nodes[0])
	}
	runKubernetesSteps(t, c)
}

func runKubernetesSteps(t *testing.T, c *fleet.Fleet) {
	t.Helper()
	for _, step := range []struct {
		name string
		run  func(*kube)
	}{
		{"pod", (*kube).barePod},
		{"streams", (*kube).streams},
		{"failing pods", (*kube).failingPods},
		{"live files", (*kube).liveFiles},
		{"three tiers", (*kube).threeTiers},
		{"helm", (*kube).helm},
		{"k9s", (*kube).k9s},
		{"rollout", (*kube).rollout},
		{"claim in use", (*kube).claimInUse},
		{"persistent volumes", (*kube).persistentVolumes},
		{"storage access", (*kube).storageAccess},
		{"operated set", (*kube).operatedSet},
		{"outside endpoints", (*kube).outsideEndpoints},
		{"ingress logins", (*kube).ingressLogins},
		{"drain", (*kube).drainSingle},
		{"leader", (*kube).leaderDies},
	} {
		t.Run(step.name, func(t *testing.T) {
			k := &kube{Client: kubectl.New(t, c.Nodes[1]), t: t, c: c}
			defer func() {
				if t.Failed() {
					t.Log(k.Run("", "get", "all,events", "--all-namespaces", "-o", "wide").Stdout)
				}
			}()
			step.run(k)
		})
	}
}

// kube is a user of a cluster's Kubernetes API.
type kube struct {
	*kubectl.Client

	t *testing.T
	c *fleet.Fleet
}

const kubeTimeout = "--timeout=90s"

// expect runs kubectl, and fails the test unless it succeeds with output that matches the pattern.
func (k *kube) expect(pattern string, args ...string) {
	k.t.Helper()
	if out := k.Must(args...); !regexp.MustCompile(pattern).MatchString(out) {
		k.t.Fatalf("kubectl %s printed\n%s\nwant %s", strings.Join(args, " "), out, pattern)
	}
}

// await repeats a kubectl command until its output or its error matches the pattern.
func (k *kube) await(pattern string, args ...string) {
	k.t.Helper()
	nodes.Eventually(k.t, "kubectl "+strings.Join(args, " "), fleet.Converge, func() error {
		if r := k.Run("", args...); !regexp.MustCompile(pattern).MatchString(r.Stdout + r.Stderr) {
			time.Sleep(300 * time.Millisecond) // kubectl is expensive to start
			return fmt.Errorf("got %s%s, want %s", r.Stdout, r.Stderr, pattern)
		}
		return nil
	})
}

// awaitPage waits until the first node serves a page at address (:PORT/PATH) that matches the pattern.
func (k *kube) awaitPage(address, pattern string) {
	k.t.Helper()
	nodes.Eventually(k.t, address, fleet.Converge, func() error {
		body, err := k.c.Clients[0].Get("http://" + k.c.Nodes[0].Addr.String() + address)
		if err == nil && !regexp.MustCompile(pattern).MatchString(body) {
			return fmt.Errorf("got %q, want %s", body, pattern)
		}
		return err
	})
}

func (k *kube) console(program string, args ...string) *console {
	k.t.Helper()
	return startConsole(k.t, func(ctx context.Context) *exec.Cmd { return k.Command(ctx, program, args...) })
}

func (k *kube) applySingle() {
	k.t.Helper()
	k.Must("apply", "-f", "testdata/kubernetes/pod.yaml")
	k.Must("wait", "--for=condition=Ready", "pod/single", kubeTimeout)
}

func (k *kube) applyWebserver() {
	k.t.Helper()
	k.Must("apply", "-f", "testdata/kubernetes/webserver.yaml")
	k.Must("rollout", "status", "deployment/webserver", kubeTimeout)
}

func (k *kube) barePod() {
	k.applySingle()
	k.expect(`single +1/1 +Running +0 +\S+ +[\d.]+ +node\d`, "get", "pods", "-o", "wide")
	for _, name := range []string{"front", "front.default", "front.default.svc.cluster.local"} {
		k.expect(`^single `, "exec", "single", "--", "wget", "-qO-", "http://"+name+":8080/whoami")
	}
	k.expect(`front-\w+ +IPv4 +80 +[\d.]+`, "get", "endpointslices")
	k.expect(`(?s)Status: +Running.*Ready +True.*Scheduled.*Started container nginx`, "describe", "pod", "single")
	k.expect(`(?s)(node\d +Ready +control-plane.*){3}`, "get", "nodes")
	k.Must("delete", "pod", "single", kubeTimeout)
	k.expect(`front +<none>`, "get", "endpoints", "front")
}

func (k *kube) failingPods() {
	k.Must("create", "namespace", "failing")
	k.Must("-n", "failing", "run", "crash", "--image=busybox:latest", "--", "sh", "-c", "echo goodbye; exit 3")
	k.Must("-n", "failing", "run", "absent", "--image=absent:1", "--image-pull-policy=Never")
	k.Must("-n", "failing", "run", "blocked", "--image=nginx:1", "--override-type=strategic",
		`--overrides={"spec":{"containers":[{"name":"blocked","envFrom":[{"configMapRef":{"name":"late"}}]}]}}`)
	k.await(`(?s)absent +0/1 +(ErrImagePull|ImagePullBackOff).*blocked +0/1 +CreateContainerConfigError.*crash +0/1 +CrashLoopBackOff +\d+ \(`,
		"-n", "failing", "get", "pods")
	k.await(`^goodbye\n$`, "-n", "failing", "logs", "--previous", "crash")
	k.expect(`^3$`, "-n", "failing", "get", "pod", "crash", "-o", "jsonpath={.status.containerStatuses[0].lastState.terminated.exitCode}")
	k.Must("-n", "failing", "create", "configmap", "late", "--from-literal=A=b")
	k.Must("-n", "failing", "wait", "--for=condition=Ready", "pod/blocked", kubeTimeout)
	// The namespace comes first, as in most manifests.
	k.Must("-n", "failing", "delete", "namespace/failing", "configmap/late", "pod/crash", "pod/absent", kubeTimeout)
}

func (k *kube) threeTiers() {
	shop := func(args ...string) []string { return append([]string{"-n", "shop"}, args...) }
	k.Must("apply", "-f", "testdata/kubernetes/shop.yaml")
	k.Must(shop("rollout", "status", "statefulset/db", kubeTimeout)...)
	k.Must(shop("wait", "--for=condition=Complete", "job/migrate", kubeTimeout)...)
	k.Must(shop("wait", "--for=condition=Available", "deployment/api", "deployment/web", kubeTimeout)...)
	k.awaitPage(":8200/items", `^teapot$`)
	k.awaitPage(":8200/about", `^hello api-\w+-\w+ s3cret$`)
	k.expect(`SELECT 1`, shop("logs", "job/migrate")...)
	k.expect(`^querying\n`, shop("logs", "deployment/api", "-c", "query")...)
	k.expect(`(?s)api-\S+ +2/2 +Running.*db-0 +1/1 +Running.*migrate-\S+ +0/1 +Completed.*data-db-0 +Bound`, shop("get", "pods,pvc")...)
	k.expect(`^blocked\n$`, shop("exec", "deployment/web", "--", "sh", "-c",
		"nslookup db-0.db.shop.svc.cluster.local >/dev/null && { nc -w 2 db 5432 </dev/null || echo blocked; }")...)

	k.Must(shop("delete", "pod", "db-0", kubeTimeout)...)
	k.Must(shop("rollout", "status", "statefulset/db", kubeTimeout)...)
	k.await(`^teapot\n$`, shop("exec", "db-0", "--", "sh", "-c", `/usr/lib/postgresql/*/bin/psql -h localhost -Atc "select name from items"`)...)
	k.Must("delete", "namespace", "shop", kubeTimeout)
}

// rollout checks that an update, its reversal and a drain drop no request.
func (k *kube) rollout() {
	k.applyWebserver()
	k.expect(`^webserver-`, "exec", "deployment/webserver", "--", "wget", "-qO-", "http://webserver:8111/whoami")
	gently := load.Config{Clients: 1, Pause: 20 * time.Millisecond}
	traffic := k.c.Request(k.c.Nodes, ":30080/quiet", gently, gently)
	defer traffic.None()

	k.Must("set", "image", "deployment/webserver", "nginx=nginx:2")
	k.Must("rollout", "status", "deployment/webserver", kubeTimeout)
	k.awaitPage(":30080/version", `^nginx:2$`)
	k.expect(`(?s) 3 +3 +3 +\S+ +nginx +nginx:2 `, "get", "replicasets", "-o", "wide")
	k.Must("rollout", "undo", "deployment/webserver")
	k.Must("rollout", "status", "deployment/webserver", kubeTimeout)
	k.awaitPage(":30080/version", `^nginx:1$`)
	k.expect(`(?s)\n2 .*\n3 `, "rollout", "history", "deployment/webserver")

	node := k.Must("get", "pods", "-l", "app=webserver", "-o", "jsonpath={.items[0].spec.nodeName}")
	k.Must("create", "poddisruptionbudget", "webserver", "--selector=app=webserver", "--min-available=2")
	k.Must("drain", node, "--pod-selector=app=webserver", kubeTimeout)
	k.expect(`Ready,SchedulingDisabled`, "get", "node", node)
	k.Must("rollout", "status", "deployment/webserver", kubeTimeout)
	k.expect(`^$`, "get", "pods", "-l", "app=webserver", "--field-selector", "spec.nodeName="+node, "-o", "name")
	k.Must("uncordon", node)
	k.Must("delete", "poddisruptionbudget", "webserver")
}

// leaderDies checks that requests and a watch continue through the leader's crash. It also checks that a watch served
// by the leader resumes on another manager.
func (k *kube) leaderDies() {
	k.applyWebserver()
	leader := leaderOf(k.t, k.c)
	var others []*nodes.Node
	for _, n := range k.c.Nodes {
		if n != leader {
			others = append(others, n)
		}
	}
	version := kubectl.New(k.t, leader).Must("create", "configmap", "watched-0", "-o", "jsonpath={.metadata.resourceVersion}")
	k.Client = kubectl.New(k.t, others[0])
	url := "/api/v1/namespaces/default/configmaps?watch=true&resourceVersion=" + version
	running := k.console("kubectl", "get", "--raw", url)
	gently := load.Config{Clients: 1, Pause: 20 * time.Millisecond}
	traffic := k.c.Request(others, ":30080/quiet", gently, gently)

	const writes = 4
	for i := 1; i <= writes; i++ {
		if i == 2 {
			leader.KillDaemon()
		}
		k.Must("create", "configmap", fmt.Sprint("watched-", i))
	}
	resumed := (&kube{Client: kubectl.New(k.t, others[1]), t: k.t}).console("kubectl", "get", "--raw", url)
	for _, watch := range []*console{running, resumed} {
		for i := 1; i <= writes; i++ {
			if got := watch.expect(`"type":"(\w+)"`) + " " + watch.expect(`"name":"([\w-]+)"`); got != fmt.Sprint("ADDED watched-", i) {
				k.t.Fatalf("event %d is %s", i, got)
			}
		}
	}
	leader.Start()
	k.await(`(?s)(node\d +Ready .*){3}`, "get", "nodes")
	k.Must("rollout", "status", "deployment/webserver", kubeTimeout)
	traffic.None()
	k.Must("delete", "configmap", "watched-0", "watched-1", "watched-2", "watched-3", "watched-4")
}
