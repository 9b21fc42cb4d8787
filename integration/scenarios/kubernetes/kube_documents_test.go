package kubernetes

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/call"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/raftstore/state"
)

// followedIDs applies the stream's batches until it has reached the cluster's current index.
func followedIDs(c *cluster.Cluster, stream kubepb.KubeService_FollowDocumentsClient, ids map[string]bool) {
	c.T().Helper()
	for index := c.State().Index; ; {
		m, err := stream.Recv()
		if err != nil {
			c.T().Fatal(err)
		}
		for _, d := range m.GetDocuments() {
			ids[d.GetId()] = true
		}
		for _, t := range m.GetTasks() {
			ids[t.GetId()] = true
		}
		for _, id := range append(m.GetGoneDocuments(), m.GetGoneTasks()...) {
			delete(ids, id)
		}
		if m.GetIndex() >= index {
			return
		}
	}
}

func TestKubeDocuments(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		t, o, follower := c.T(), scenario.Operator{Cluster: c}, c.Others(c.Leader())[0]
		socket := scenario.DialSocket(c, follower)
		defer socket.Close()
		stream, err := kubepb.NewKubeServiceClient(socket).FollowDocuments(ctx, &kubepb.FollowDocumentsRequest{})
		if err != nil {
			t.Fatal(err)
		}
		token := scenario.AddUser(ctx, c, "ci", "deployer,stack=shop")
		ci, viewer := call.AsPerson(ctx, token.ID(), ""), call.AsPerson(ctx, scenario.AddUser(ctx, c, "eve", "viewer").ID(), "")
		c.CreateService("ordinary", 1)
		const web = `put{resource:"deployments" name:"web"} put{resource:"secrets" name:"db" content:"hunter2-hunter2"} objects{` +
			`files{spec{kind:FILE_KIND_SECRET name:"shop_env" OWNED} content:"hunter2-hunter2"} services{spec{name:"shop_web" OWNED replicated{replicas:1} ` +
			`task{PODS containers{image:"nginx" files{kind:FILE_KIND_SECRET name:"shop_env"}}}}}}`
		const balancer = ` balancers{name:"web" network:"kubernetes" ports{port:80 target:80 published{port:%d}}}`
		socket.Expect(ci, scenario.KubeWrite("shop", web+fmt.Sprintf(balancer, 30080)), scenario.Succeeds, "virtual")
		c.Eventually("the pod", func() bool { return len(c.Serving("shop_web")) == 1 })
		socket.Expect(ctx, scenario.KubeWrite("blog", `put{resource:"namespaces" name:"blog"}`), scenario.Succeeds)

		t.Log("roles and scopes apply, and users cannot call the service directly")
		direct := scenario.DialAs(c, follower, scenario.CertificateOf(t, token))
		defer direct.Close()
		direct.Expect(ctx, scenario.KubeWrite("shop", web), "use kubectl")
		socket.Expect(ci, scenario.KubeWrite("blog", `delete{resource:"namespaces" name:"blog"}`), scenario.OutOfScope)
		socket.Expect(ci, scenario.KubeWrite("", `put{resource:"clusterroles" name:"x"}`), "without a scope")
		socket.Expect(ci, scenario.KubeWrite("shop", fmt.Sprintf(balancer, 22)), scenario.NeedsAdmin)
		const endpoints = `put{resource:"endpoints" name:"db"} endpoint_addresses:%q`
		attachments := c.Tasks("shop_web")[0].GetAttachments()
		socket.Expect(ci, scenario.KubeWrite("shop", fmt.Sprintf(endpoints, "192.0.2.1")), scenario.NeedsAdmin)
		socket.Expect(ci, scenario.KubeWrite("shop", fmt.Sprintf(endpoints, attachments[0].GetAddresses()[0])), scenario.NeedsAdmin)
		socket.Expect(ci, scenario.KubeWrite("shop", fmt.Sprintf(endpoints, attachments[1].GetAddresses()[0])), scenario.Succeeds)
		label := fmt.Sprintf(`task_metadata{key:%q value{labels{key:"role" value:"primary"}}}`, c.Tasks("shop_web")[0].GetId())
		socket.Expect(ci, scenario.KubeWrite("shop", label), scenario.Succeeds)
		socket.Expect(ctx, scenario.KubeWrite("blog", label), "has no task")
		unscoped := call.AsPerson(ctx, scenario.AddUser(ctx, c, "ops", "deployer").ID(), "")
		socket.Expect(unscoped, scenario.KubeWrite("", `put{resource:"persistentvolumes" name:"x"}`), scenario.NeedsAdmin)
		socket.Expect(ci, `AuthorizeRead shared:true`, scenario.Succeeds, "shop", "!blog|default|all_stacks")
		socket.Expect(ci, `AuthorizeRead`, "without a scope")
		socket.Expect(ci, `AuthorizeSecretRead stack:"blog" shared:true`, scenario.OutOfScope)
		socket.Expect(viewer, `AuthorizeRead stack:"shop"`, scenario.Succeeds, "all_stacks")
		socket.Expect(viewer, `AuthorizeSecretRead stack:"shop"`, "needs the role deployer")
		privileged := scenario.KubeWrite("shop", strings.Replace(web, `image:"nginx"`, `image:"nginx" privileged:true`, 1))
		socket.Expect(ci, privileged, scenario.NeedsAdmin)
		socket.Expect(ctx, privileged, scenario.Succeeds)
		socket.Expect(ci, privileged, scenario.NeedsAdmin) // writes the Secret, but changes no service
		socket.Expect(ci, scenario.KubeWrite("shop", `objects{files{spec{kind:FILE_KIND_SECRET name:"shop_env" OWNED} content:"x"}} no_roll:"shop_env"`), scenario.NeedsAdmin)

		t.Log("the ordinary API scales the objects, but does not change them")
		scenario.RunOnM1(ctx, c, "service scale -d shop_web=2", "stack ps shop", "stack services shop", "stack ls")
		for line, want := range map[string]string{
			"service update -d --env-add A=b shop_web": "kubectl -n shop edit deployments/web",
			"service rm shop_web":                      "kubectl -n shop delete deployments/web",
			"service rollback -d --to 1 shop_web":      "kubectl -n shop rollout undo",
			"secret rm shop_env":                       "kubectl",
			"stack rollback shop":                      "is a Kubernetes namespace",
			"network rm kubernetes":                    "in use",
			"service create -d --name x --label com.docker.stack.namespace=shop nginx": "is a Kubernetes namespace",
		} {
			o.Run(follower, line, 1, want)
		}
		socket.Expect(ctx, `CreateService spec{name:"x" task_labels{key:"a" value:"b"} replicated{} task{containers{image:"nginx"}}}`, "only the Kubernetes API")
		socket.Expect(ctx, `CreateVolume spec{name:"x" labels{key:"muster.kube.owner" value:"a/b"}}`, "only the Kubernetes API")

		t.Log("a backup contains the documents, and no file or report shows their content")
		open := scenario.WithBackupKey(c)
		o.Run(follower, "swarm backup -R key.pub saved", 0, "Saved cluster")
		saved, _ := open("saved")
		if d, _ := state.Document(saved, "shop/secrets/db"); string(d.GetContent()) != "hunter2-hunter2" {
			t.Errorf("the backup contains %v", d)
		}
		o.Run(follower, "audit --filter user=ci --filter object=secrets/shop/db", 0, "WriteDocuments")
		checkNoFileContains(t, "hunter2", c.WorkDir, filepath.Dir(cluster.AuditDir(follower)))
		socket.Expect(ctx, "WatchEvents no_follow:true tail:1000", scenario.Succeeds, "shop_web", "!hunter2")

		t.Log("the stream continues through an election and reports the removal")
		ids := make(map[string]bool)
		followedIDs(c, stream, ids)
		if !ids["shop/secrets/db"] || !ids[c.Tasks("shop_web")[0].GetId()] || ids[c.Tasks("ordinary")[0].GetId()] {
			t.Errorf("the follower has %v, want the documents and only their tasks", ids)
		}
		c.TransferLeadership(ctx)
		scenario.RunOnM1(ctx, c, "stack rm shop")
		time.Sleep(time.Minute)
		followedIDs(c, stream, ids)
		if _, kept := state.BalancerByName(c.State(), "shop", "web"); kept || len(ids) != 1 || !ids["blog/namespaces/blog"] {
			t.Errorf("after the removal the follower has %v, and the balancer exists: %t", ids, kept)
		}
	})
}

func checkNoFileContains(t *testing.T, secret string, dirs ...string) {
	t.Helper()
	for _, dir := range dirs {
		err := filepath.WalkDir(dir, func(path string, _ os.DirEntry, err error) error {
			// Ignore the read error, which is expected for directories.
			if content, _ := os.ReadFile(path); strings.Contains(string(content), secret) {
				t.Errorf("%s contains %q", path, secret)
			}
			return err
		})
		if err != nil {
			t.Error(err)
		}
	}
}

// TestKubeClaimIsCreatedAgain deletes and declares a claim while a task still mounts its volume.
func TestKubeClaimIsCreatedAgain(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		t, m1 := c.T(), c.Leader()
		socket := scenario.DialSocket(c, m1)
		defer socket.Close()
		const claim = `volumes{spec{name:"shop_data" OWNED} policy{scope:SCOPE_SINGLE}}`
		const web = `services{spec{name:"shop_web" OWNED replicated{replicas:1} task{PODS containers{image:"nginx" mounts{target:"/d" volume{volume{name:"shop_data"}}}}}}}`
		socket.Expect(ctx, scenario.KubeWrite("shop", `put{resource:"deployments" name:"web"} objects{`+claim+web+`}`), scenario.Succeeds)
		c.Eventually("the pod", func() bool { return len(c.Serving("shop_web")) == 1 })
		data := filepath.Join(cluster.VolumeDir(m1, "shop_data"), "old")
		if err := os.WriteFile(data, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		socket.Expect(ctx, scenario.KubeWrite("shop", `remove{kind:KIND_VOLUME name:"shop_data"}`), scenario.Succeeds)
		socket.Expect(ctx, scenario.KubeWrite("shop", `objects{`+claim+`}`), scenario.Succeeds)
		time.Sleep(time.Minute)
		if _, err := os.Stat(data); err != nil {
			t.Errorf("the data of a running task: %v", err)
		}

		old := c.Serving("shop_web")[0].GetId()
		socket.Expect(ctx, `RestartTask task:"`+old+`"`, scenario.Succeeds)
		c.Eventually("a new pod", func() bool { return len(c.Serving("shop_web")) == 1 && c.Serving("shop_web")[0].GetId() != old })
		v, _ := c.State().Volume("shop_data")
		if _, err := os.Stat(data); !os.IsNotExist(err) || v.GetPolicy().GetScope() == 0 || v.GetSuccessor() != nil {
			t.Errorf("the old data (%v) was not replaced by the new claim: %v", err, v)
		}

		scenario.RunOnM1(ctx, c, "service scale -d shop_web=0")
		socket.Expect(ctx, scenario.KubeWrite("shop", `remove{kind:KIND_SERVICE name:"shop_web"}`), scenario.Succeeds)
		time.Sleep(time.Minute)
		socket.Expect(ctx, `PruneItem kind:KIND_VOLUME id:"shop_data"`, "in use")
		socket.Expect(ctx, scenario.KubeWrite("shop", `delete{resource:"namespaces" name:"shop"} delete{resource:"deployments" name:"web"}`), scenario.Succeeds)
		c.Eventually("the removal of the namespace's volume", func() bool {
			_, exists := c.State().Volume("shop_data")
			return !exists && len(state.StackNames(c.State())) == 0
		})
	})
}
