package kubernetes

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/raftstore/state"
)

// accountWorkload returns the objects of a write that runs the service shop_NAME as the account app.
func accountWorkload(name, container string) string {
	return fmt.Sprintf(` objects{services{spec{name:"shop_%s" OWNED replicated{replicas:1} task{PODS service_account{name:"app"} containers{image:"nginx" %s}}}}}`, name, container)
}

func TestKubeAccountRights(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		t, follower := c.T(), c.Others(c.Leader())[0]
		socket := scenario.DialSocket(c, follower)
		defer socket.Close()
		const (
			account = `put{resource:"serviceaccounts" name:"app"}`
			binding = `name:"b" content:'{"roleRef":{"kind":"ClusterRole","name":"cluster-admin"},"subjects":[{"kind":"ServiceAccount","namespace":"shop","name":"app"}]}'}`
			list    = `AuthorizeRead action{verb:"list" resource:"pods" namespace:"shop"}`
			unheld  = "has rights that the user does not hold"
			mount   = `mounts{target:"/d" volume{volume{name:"shop_data"}}}`
		)
		ci := call.AsPerson(ctx, scenario.AddUser(ctx, c, "ci", "deployer").ID(), "")
		socket.Expect(ci, scenario.KubeWrite("shop", account+accountWorkload("web", mount)), scenario.Succeeds)
		c.Eventually("the pod", func() bool { return len(c.Serving("shop_web")) == 1 })
		time.Sleep(time.Second)
		task := c.Serving("shop_web")[0].GetId()
		pod, exec := call.AsPerson(ctx, task, ""), `FindContainer check_exec:true target:"`+task+`"`

		t.Log("a pod has the rights of its bindings, and is audited under its account")
		socket.Expect(pod, list, "no binding")
		socket.Expect(ci, scenario.KubeWrite("shop", `put{resource:"rolebindings" `+binding), scenario.Succeeds)
		socket.Expect(pod, list, scenario.Succeeds)
		socket.Expect(pod, "WhoAmI", scenario.Succeeds, "shop:app")
		socket.Expect(pod, scenario.KubeWrite("shop", `put{resource:"configmaps" name:"a"}`), scenario.Succeeds)
		socket.Expect(pod, scenario.KubeWrite("blog", `put{resource:"configmaps" name:"a"}`), scenario.OutOfScope)
		socket.Expect(ci, exec, scenario.Succeeds)
		time.Sleep(time.Second)
		scenario.Operator{Cluster: c}.Run(follower, "audit --filter user=system:serviceaccount:shop:app --filter object=configmaps/shop/a", 0, "WriteDocuments")

		t.Log("a user can neither grant nor borrow greater rights")
		socket.Expect(ci, scenario.KubeWrite("", `put{resource:"clusterrolebindings" `+binding), "not currently held")
		socket.Expect(ci, scenario.KubeWrite("", `put{resource:"clusterroles" name:"view"}`), scenario.NeedsAdmin)
		socket.Expect(ctx, scenario.KubeWrite("", `put{resource:"clusterrolebindings" `+binding), scenario.Succeeds, "gains these rights")
		time.Sleep(time.Second)
		socket.Expect(ci, exec, unheld)
		socket.Expect(ci, scenario.KubeWrite("shop", accountWorkload("new", "")), unheld)
		socket.Expect(ci, scenario.KubeWrite("shop", accountWorkload("web", `env:"A=b"`)), unheld)
		socket.Expect(ci, scenario.KubeWrite("shop", `put{resource:"configmaps" name:"a"}`+accountWorkload("web", mount)), unheld)
		socket.Expect(ci, scenario.KubeWrite("shop", strings.Replace(accountWorkload("new", mount), `"app"`, `"default"`, 1)), "sharing volume")

		t.Log("cluster-admin does not include admin-only settings")
		socket.Expect(pod, scenario.KubeWrite("shop", accountWorkload("new", "")), scenario.Succeeds)
		socket.Expect(pod, scenario.KubeWrite("shop", accountWorkload("new", "privileged:true")), "a privileged container needs a trusted binding")
		socket.Expect(pod, scenario.KubeWrite("", `put{resource:"persistentvolumes" name:"x"}`), scenario.NeedsAdmin)

		t.Log("the credential ends with its account and with its pod")
		socket.Expect(ctx, scenario.KubeWrite("shop", `delete{resource:"serviceaccounts" name:"app"}`), scenario.Succeeds)
		socket.Expect(pod, list, "does not exist")
		socket.Expect(ctx, scenario.KubeWrite("shop", account+` remove{kind:KIND_SERVICE name:"shop_web"}`), scenario.Succeeds)
		time.Sleep(time.Minute)
		socket.Expect(pod, list, "has ended")
	})
}

func TestKubeBindingDoesNotPromoteAnotherUsersWorkload(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		socket := scenario.DialSocket(c, c.Leader())
		defer socket.Close()
		const (
			document = `{resource:"deployments" name:"web"}`
			refused  = "was written by a user who does not hold"
		)
		bind := func(role string) string {
			return scenario.KubeWrite("", fmt.Sprintf(`put{resource:"clusterrolebindings" name:%q content:'{"roleRef":{"name":%[1]q},`+
				`"subjects":[{"kind":"ServiceAccount","namespace":"shop","name":"app"}]}'}`, role))
		}
		deploy := scenario.KubeWrite("shop", "put"+document+accountWorkload("web", ""))
		remove := scenario.KubeWrite("shop", "delete"+document+` remove{kind:KIND_SERVICE name:"shop_web"}`)
		dev := call.AsPerson(ctx, scenario.AddUser(ctx, c, "dev", "deployer,stack=shop").ID(), "")
		ci := call.AsPerson(ctx, scenario.AddUser(ctx, c, "ci", "deployer").ID(), "")

		socket.Expect(dev, deploy, scenario.Succeeds)
		socket.Expect(ctx, bind("view"), refused)
		socket.Expect(ctx, bind("later"), scenario.Succeeds)
		socket.Expect(ctx, scenario.KubeWrite("", `put{resource:"clusterroles" name:"later" content:'{"rules":[{"verbs":["get"],"apiGroups":[""],"resources":["secrets"]}]}'}`), refused)
		socket.Expect(ctx, scenario.KubeWrite("shop", "put"+document+accountWorkload("web", `env:"A=b"`)), scenario.Succeeds)
		socket.Expect(ctx, bind("view"), refused)

		c.T().Log("an author who holds the rights is no obstacle, and scaling does not make a user an author")
		socket.Expect(ctx, remove, scenario.Succeeds)
		socket.Expect(ci, deploy, scenario.Succeeds)
		socket.Expect(dev, strings.Replace(deploy, "replicas:1", "replicas:2", 1), scenario.Succeeds)
		socket.Expect(ctx, bind("view"), scenario.Succeeds, "gains these rights")
		socket.Expect(ctx, bind("cluster-admin"), refused)
	})
}

func TestKubeLeasesBypassTheNamespaceAndTheAuditLog(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		socket := scenario.DialSocket(c, c.Leader())
		defer socket.Close()
		const lease = `WriteVolatile needs_namespace:true document{stack:"shop" resource:"leases" name:"l" content:"{}" version:%d}`
		socket.Expect(ctx, scenario.KubeWrite("shop", `put{resource:"namespaces" name:"shop"}`), scenario.Succeeds)
		before := c.State().Index
		socket.Expect(ctx, fmt.Sprintf(lease, 0), scenario.Succeeds)
		first, _ := state.Document(c.State(), "shop/leases/l")
		socket.Expect(ctx, fmt.Sprintf(lease, first.GetVersion()), scenario.Succeeds)
		socket.Expect(ctx, fmt.Sprintf(lease, first.GetVersion()), "is at version")
		if out := (scenario.Operator{Cluster: c}).RunWithInput("m1", "", "audit", 0, "WriteDocuments"); strings.Contains(out, "WriteVolatile") {
			c.T().Errorf("the audit log has renewals: %s", out)
		}
		socket.Expect(ctx, "WatchEvents no_follow:true tail:1000", scenario.Succeeds, "!WriteVolatile|leases")
		socket.Expect(ctx, `WriteVolatile document{stack:"shop" resource:"rolebindings" name:"b"}`, "a Lease or an Event")
		socket.Expect(call.AsPerson(ctx, scenario.AddUser(ctx, c, "ci", "deployer,stack=blog").ID(), ""), fmt.Sprintf(lease, 0), scenario.OutOfScope)

		socket.Expect(ctx, fmt.Sprintf(`WriteDocuments stack:"shop" index:%d delete{resource:"namespaces" name:"shop"}`, before), scenario.Succeeds)
		socket.Expect(ctx, fmt.Sprintf(lease, 0), "was deleted")
	})
}
