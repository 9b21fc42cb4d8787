package kubernetes

import (
	"fmt"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/kubeuser"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/internal/terminal"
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
		run  func(steps)
	}{
		{"pod", steps.barePod},
		{"streams", steps.streams},
		{"failing pods", steps.failingPods},
		{"live files", steps.liveFiles},
		{"three tiers", steps.threeTiers},
		{"helm", steps.helm},
		{"k9s", steps.k9s},
		{"rollout", steps.rollout},
		{"claim in use", steps.claimInUse},
		{"persistent volumes", steps.persistentVolumes},
		{"storage access", steps.storageAccess},
		{"operated set", steps.operatedSet},
		{"outside endpoints", steps.outsideEndpoints},
		{"ingress logins", steps.ingressLogins},
		{"drain", steps.drainSingle},
		{"leader", steps.leaderDies},
	} {
		t.Run(step.name, func(t *testing.T) {
			k := &kubeuser.User{Client: kubectl.New(t, c.Nodes[1]), T: t, Fleet: c}
			defer func() {
				if t.Failed() {
					t.Log(k.Run("", "get", "all,events", "--all-namespaces", "-o", "wide").Stdout)
				}
			}()
			step.run(steps{k})
		})
	}
}

// steps has a method for each step of TestKubernetes.
type steps struct{ *kubeuser.User }

func (k steps) applySingle() {
	k.T.Helper()
	k.Must("apply", "-f", "testdata/pod.yaml")
	k.Must("wait", "--for=condition=Ready", "pod/single", kubeuser.Timeout)
}

func (k steps) applyWebserver() {
	k.T.Helper()
	k.Must("apply", "-f", "testdata/webserver.yaml")
	k.Must("rollout", "status", "deployment/webserver", kubeuser.Timeout)
}

func (k steps) barePod() {
	k.applySingle()
	k.Expect(`single +1/1 +Running +0 +\S+ +[\d.]+ +node\d`, "get", "pods", "-o", "wide")
	for _, name := range []string{"front", "front.default", "front.default.svc.cluster.local"} {
		k.Expect(`^single `, "exec", "single", "--", "wget", "-qO-", "http://"+name+":8080/whoami")
	}
	k.Expect(`front-\w+ +IPv4 +80 +[\d.]+`, "get", "endpointslices")
	k.Expect(`(?s)Status: +Running.*Ready +True.*Scheduled.*Started container nginx`, "describe", "pod", "single")
	k.Expect(`(?s)(node\d +Ready +control-plane.*){3}`, "get", "nodes")
	k.Must("delete", "pod", "single", kubeuser.Timeout)
	k.Expect(`front +<none>`, "get", "endpoints", "front")
}

func (k steps) failingPods() {
	k.Must("create", "namespace", "failing")
	k.Must("-n", "failing", "run", "crash", "--image=busybox:latest", "--", "sh", "-c", "echo goodbye; exit 3")
	k.Must("-n", "failing", "run", "absent", "--image=absent:1", "--image-pull-policy=Never")
	k.Must("-n", "failing", "run", "blocked", "--image=nginx:1", "--override-type=strategic",
		`--overrides={"spec":{"containers":[{"name":"blocked","envFrom":[{"configMapRef":{"name":"late"}}]}]}}`)
	k.Await(`(?s)absent +0/1 +(ErrImagePull|ImagePullBackOff).*blocked +0/1 +CreateContainerConfigError.*crash +0/1 +CrashLoopBackOff +\d+ \(`,
		"-n", "failing", "get", "pods")
	k.Await(`^goodbye\n$`, "-n", "failing", "logs", "--previous", "crash")
	k.Expect(`^3$`, "-n", "failing", "get", "pod", "crash", "-o", "jsonpath={.status.containerStatuses[0].lastState.terminated.exitCode}")
	k.Must("-n", "failing", "create", "configmap", "late", "--from-literal=A=b")
	k.Must("-n", "failing", "wait", "--for=condition=Ready", "pod/blocked", kubeuser.Timeout)
	// The namespace comes first, as in most manifests.
	k.Must("-n", "failing", "delete", "namespace/failing", "configmap/late", "pod/crash", "pod/absent", kubeuser.Timeout)
}

func (k steps) threeTiers() {
	shop := func(args ...string) []string { return append([]string{"-n", "shop"}, args...) }
	k.Must("apply", "-f", "testdata/shop.yaml")
	k.Must(shop("rollout", "status", "statefulset/db", kubeuser.Timeout)...)
	k.Must(shop("wait", "--for=condition=Complete", "job/migrate", kubeuser.Timeout)...)
	k.Must(shop("wait", "--for=condition=Available", "deployment/api", "deployment/web", kubeuser.Timeout)...)
	k.AwaitPage(":8200/items", `^teapot$`)
	k.AwaitPage(":8200/about", `^hello api-\w+-\w+ s3cret$`)
	k.Expect(`SELECT 1`, shop("logs", "job/migrate")...)
	k.Expect(`^querying\n`, shop("logs", "deployment/api", "-c", "query")...)
	k.Expect(`(?s)api-\S+ +2/2 +Running.*db-0 +1/1 +Running.*migrate-\S+ +0/1 +Completed.*data-db-0 +Bound`, shop("get", "pods,pvc")...)
	k.Expect(`^blocked\n$`, shop("exec", "deployment/web", "--", "sh", "-c",
		"nslookup db-0.db.shop.svc.cluster.local >/dev/null && { nc -w 2 db 5432 </dev/null || echo blocked; }")...)

	k.Must(shop("delete", "pod", "db-0", kubeuser.Timeout)...)
	k.Must(shop("rollout", "status", "statefulset/db", kubeuser.Timeout)...)
	k.Await(`^teapot\n$`, shop("exec", "db-0", "--", "sh", "-c", `/usr/lib/postgresql/*/bin/psql -h localhost -Atc "select name from items"`)...)
	k.Must("delete", "namespace", "shop", kubeuser.Timeout)
}

// rollout checks that an update, its reversal and a drain drop no request.
func (k steps) rollout() {
	k.applyWebserver()
	k.Expect(`^webserver-`, "exec", "deployment/webserver", "--", "wget", "-qO-", "http://webserver:8111/whoami")
	gently := load.Config{Clients: 1, Pause: 20 * time.Millisecond}
	traffic := k.Fleet.Request(k.Fleet.Nodes, ":30080/quiet", gently, gently)
	defer traffic.None()

	k.Must("set", "image", "deployment/webserver", "nginx=nginx:2")
	k.Must("rollout", "status", "deployment/webserver", kubeuser.Timeout)
	k.AwaitPage(":30080/version", `^nginx:2$`)
	k.Expect(`(?s) 3 +3 +3 +\S+ +nginx +nginx:2 `, "get", "replicasets", "-o", "wide")
	k.Must("rollout", "undo", "deployment/webserver")
	k.Must("rollout", "status", "deployment/webserver", kubeuser.Timeout)
	k.AwaitPage(":30080/version", `^nginx:1$`)
	k.Expect(`(?s)\n2 .*\n3 `, "rollout", "history", "deployment/webserver")

	node := k.Must("get", "pods", "-l", "app=webserver", "-o", "jsonpath={.items[0].spec.nodeName}")
	k.Must("create", "poddisruptionbudget", "webserver", "--selector=app=webserver", "--min-available=2")
	k.Must("drain", node, "--pod-selector=app=webserver", kubeuser.Timeout)
	k.Expect(`Ready,SchedulingDisabled`, "get", "node", node)
	k.Must("rollout", "status", "deployment/webserver", kubeuser.Timeout)
	k.Expect(`^$`, "get", "pods", "-l", "app=webserver", "--field-selector", "spec.nodeName="+node, "-o", "name")
	k.Must("uncordon", node)
	k.Must("delete", "poddisruptionbudget", "webserver")
}

// leaderDies checks that requests and a watch continue through the leader's crash. It also checks that a watch served
// by the leader resumes on another manager.
func (k steps) leaderDies() {
	k.applyWebserver()
	leader := story.LeaderOf(k.T, k.Fleet)
	var others []*nodes.Node
	for _, n := range k.Fleet.Nodes {
		if n != leader {
			others = append(others, n)
		}
	}
	version := kubectl.New(k.T, leader).Must("create", "configmap", "watched-0", "-o", "jsonpath={.metadata.resourceVersion}")
	k.Client = kubectl.New(k.T, others[0])
	url := "/api/v1/namespaces/default/configmaps?watch=true&resourceVersion=" + version
	running := k.Console("kubectl", "get", "--raw", url)
	gently := load.Config{Clients: 1, Pause: 20 * time.Millisecond}
	traffic := k.Fleet.Request(others, ":30080/quiet", gently, gently)

	const writes = 4
	for i := 1; i <= writes; i++ {
		if i == 2 {
			leader.KillDaemon()
		}
		k.Must("create", "configmap", fmt.Sprint("watched-", i))
	}
	resumed := (&kubeuser.User{Client: kubectl.New(k.T, others[1]), T: k.T}).Console("kubectl", "get", "--raw", url)
	for _, watch := range []*terminal.Session{running, resumed} {
		for i := 1; i <= writes; i++ {
			if got := watch.Expect(`"type":"(\w+)"`) + " " + watch.Expect(`"name":"([\w-]+)"`); got != fmt.Sprint("ADDED watched-", i) {
				k.T.Fatalf("event %d is %s", i, got)
			}
		}
	}
	leader.Start()
	k.Await(`(?s)(node\d +Ready .*){3}`, "get", "nodes")
	k.Must("rollout", "status", "deployment/webserver", kubeuser.Timeout)
	traffic.None()
	k.Must("delete", "configmap", "watched-0", "watched-1", "watched-2", "watched-3", "watched-4")
}
