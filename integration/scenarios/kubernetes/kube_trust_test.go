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
	"github.com/muster/muster/worker/executor/executortest"
)

const (
	trustSetting      = "kubectl annotate namespace shop muster.kubernetes.io/trust-bindings=true"
	plainNamespace    = `put{resource:"namespaces" name:"shop" content:"{}"}`
	trustingNamespace = `put{resource:"namespaces" name:"shop" content:'{"metadata":{"annotations":{"muster.kubernetes.io/trust-bindings":"true"}}}'}`
	hookRole          = `put{resource:"roles" name:"hook" content:'{"rules":[{"verbs":["delete"],"apiGroups":[""],"resources":["secrets"],"resourceNames":["gen"]}]}'}`
)

func shopBinding(name, roleKind, role, account string) string {
	return fmt.Sprintf(`put{resource:"rolebindings" name:%q content:'{"roleRef":{"kind":%q,"name":%q},"subjects":[{"kind":"ServiceAccount","name":%q}]}'}`,
		name, roleKind, role, account)
}

func TestKubeTrustedBindings(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		t, socket := c.T(), scenario.DialSocket(c, c.Leader())
		defer socket.Close()
		const (
			unheld   = "has rights that the user does not hold"
			document = `put{resource:"deployments" name:"web" content:'{"volumes":[{"secret":{"secretName":"gen"}}]}'}`
			canHook  = `CheckAccess verb:"exec" kind:"service" name:"shop_web" user:"system:serviceaccount:shop:hook"`
		)
		hookWorkload := func(container string) string {
			owned := `labels{key:"muster.kube.owner" value:"deployments/hook"}`
			return `put{resource:"deployments" name:"hook"}` + strings.NewReplacer(`"app"`, `"hook"`, "OWNED", owned).Replace(accountWorkload("hook", container))
		}
		write := func(caller context.Context, fields string, patterns ...string) {
			t.Helper()
			socket.Expect(caller, scenario.KubeWrite("shop", fields), patterns...)
		}
		dev := call.AsPerson(ctx, scenario.AddUser(ctx, c, "dev", "deployer,stack=shop").ID(), "")
		hookBinding, writeSecret := shopBinding("hook", "Role", "hook", "hook"), `put{resource:"secrets" name:"gen"}`+accountWorkload("web", "")
		write(ctx, plainNamespace+hookRole+`put{resource:"serviceaccounts" name:"hook"}`, scenario.Succeeds)
		write(ctx, hookBinding+shopBinding("app", "ClusterRole", "view", "app"), scenario.Succeeds)
		write(ctx, hookWorkload(""), scenario.Succeeds, "!cannot")
		c.Eventually("the hook", func() bool { return len(c.Serving("shop_hook")) == 1 })
		task := c.Serving("shop_hook")[0].GetId()
		hook, exec := call.AsPerson(ctx, task, ""), `FindContainer check_exec:true target:"`+task+`"`

		t.Log("the write that creates a conflict reports it, in either order")
		write(ctx, document+accountWorkload("web", ""), scenario.Succeeds, "shop/hook cannot write secrets/gen", trustSetting)
		write(ctx, document+accountWorkload("web", ""), scenario.Succeeds, "!cannot")
		write(ctx, `delete{resource:"rolebindings" name:"hook"}`, scenario.Succeeds, "!cannot")
		write(ctx, hookBinding, scenario.Succeeds, "shop/hook cannot write secrets/gen")
		write(hook, writeSecret, unheld+`, such as .*Resources:.*configmaps`, trustSetting, "!role admin|viewer|deployer")
		socket.Expect(ctx, canHook, unheld)

		t.Log("an annotation has no effect unless an admin added it")
		write(dev, trustingNamespace, scenario.Succeeds, "is ignored")
		write(ctx, trustingNamespace, scenario.Succeeds, "is ignored")
		write(hook, writeSecret, unheld, "is ignored", "trust-bindings-.*, and then .*"+trustSetting)
		write(ctx, plainNamespace, scenario.Succeeds)
		socket.Expect(dev, exec, scenario.Succeeds)
		write(ctx, trustingNamespace, scenario.Succeeds, "deployments/hook in namespace shop gains these rights")
		write(hook, writeSecret, scenario.Succeeds)
		socket.Expect(ctx, canHook, `allowed\W+true`)

		t.Log("a deployer can neither use the account nor switch its protection off")
		write(dev, trustingNamespace, scenario.Succeeds, "!is ignored")
		socket.Expect(dev, exec, unheld)
		write(dev, hookWorkload(`env:"A=b"`), unheld)
		for _, fields := range []string{plainNamespace, hookRole, shopBinding("hook", "Role", "hook", "default"), `delete{resource:"rolebindings" name:"hook"}`} {
			write(dev, fields, scenario.NeedsAdmin)
		}
		write(hook, writeSecret, scenario.Succeeds)

		t.Log("a binding of another author is rejected, or ends the trust with a warning")
		more := shopBinding("more", "Role", "hook", "hook")
		write(dev, more, scenario.NeedsAdmin, "shop/hook untrusted")
		write(hook, more, scenario.Succeeds, "shop/hook untrusted .* must delete rolebindings/more")
		write(hook, accountWorkload("new", "privileged:true"), "admins wrote every role and binding .* must delete rolebindings/more")
		socket.Expect(dev, exec, unheld)
	})
}

func TestKubeTrustDoesNotEndSilently(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		socket := scenario.DialSocket(c, c.Leader())
		defer socket.Close()
		dev := call.AsPerson(ctx, scenario.AddUser(ctx, c, "dev", "deployer").ID(), "")
		const (
			untrusted = "shop/app untrusted in namespace shop"
			rules     = `"rules":[{"verbs":["update"],"apiGroups":["coordination.k8s.io"],"resources":["leases"]}]`
			role      = `put{resource:"clusterroles" name:"leases" content:'{` + rules + `}'}`
			forAll    = `put{resource:"rolebindings" name:"all" content:'{"roleRef":{"name":"leases"},"subjects":[{"kind":"Group","name":"system:serviceaccounts:shop"}]}'}`
			aggregate = `put{resource:"clusterroles" name:"part" content:'{"metadata":{"labels":{"rbac.authorization.k8s.io/aggregate-to-edit":"true"}},` + rules + `}'}`
		)
		bindings := scenario.KubeWrite("shop", shopBinding("app", "ClusterRole", "edit", "app"))
		unbind := scenario.KubeWrite("shop", `delete{resource:"rolebindings" name:"app"}`)
		socket.Expect(ctx, scenario.KubeWrite("", role), scenario.Succeeds)
		socket.Expect(ctx, scenario.KubeWrite("shop", trustingNamespace+shopBinding("cron", "ClusterRole", "leases", "cron")), scenario.Succeeds, "!untrusted")
		socket.Expect(ctx, bindings, scenario.Succeeds, "!untrusted")

		socket.Expect(dev, scenario.KubeWrite("shop", forAll), scenario.NeedsAdmin, untrusted)
		socket.Expect(dev, scenario.KubeWrite("", aggregate), scenario.NeedsAdmin, untrusted)
		for _, fields := range []string{role, `delete{resource:"clusterroles" name:"leases"}`} {
			socket.Expect(dev, scenario.KubeWrite("", fields), scenario.NeedsAdmin, "shop/cron untrusted")
		}

		c.T().Log("other accounts, and rights that only read, leave the trust alone")
		socket.Expect(dev, scenario.KubeWrite("shop", shopBinding("own", "ClusterRole", "edit", "own")+shopBinding("view", "ClusterRole", "view", "app")), scenario.Succeeds, "!untrusted")

		c.T().Log("an admin gets a warning, unless the write only removes a binding")
		socket.Expect(ctx, scenario.KubeWrite("shop", plainNamespace), scenario.Succeeds, untrusted, trustSetting)
		socket.Expect(ctx, scenario.KubeWrite("shop", trustingNamespace), scenario.Succeeds, "!untrusted")
		socket.Expect(ctx, unbind, scenario.Succeeds, "!untrusted")
		socket.Expect(dev, scenario.KubeWrite("shop", shopBinding("early", "ClusterRole", "leases", "app")), scenario.Succeeds)
		socket.Expect(ctx, bindings, scenario.Succeeds, untrusted, "must delete rolebindings/early")
	})
}

func TestKubeTrustCoversAccountsAndRuns(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		socket := scenario.DialSocket(c, c.Leader())
		defer socket.Close()
		dev := call.AsPerson(ctx, scenario.AddUser(ctx, c, "dev", "deployer,stack=shop").ID(), "")
		cronJob := strings.Replace(accountWorkload("web", ""), "replicated{replicas:1}", `replicated_job{completions:1} job{schedule:"0 0 1 1 *" overlap:OVERLAP_REPLACE}`, 1)
		account := func(verb, name string) string {
			return scenario.KubeWrite("shop", fmt.Sprintf(`%s{resource:"serviceaccounts" name:%q}`, verb, name))
		}
		const clusterView = `put{resource:"clusterrolebindings" name:"view" content:'{"roleRef":{"name":"view"},` +
			`"subjects":[{"kind":"ServiceAccount","namespace":"shop","name":"app"}]}'}`
		runs := []string{`RunService service:"shop_web"`, `RestartStack stack:"shop" services:"shop_web"`}
		socket.Expect(ctx, scenario.KubeWrite("shop", plainNamespace+shopBinding("app", "ClusterRole", "edit", "app")), scenario.Succeeds)
		socket.Expect(ctx, scenario.KubeWrite("", clusterView), scenario.Succeeds)
		socket.Expect(ctx, scenario.KubeWrite("shop", `put{resource:"deployments" name:"web"}`+cronJob), scenario.Succeeds)
		socket.Expect(dev, `RunService service:"shop_web" args:"id"`, scenario.NeedsAdmin, "in the whole cluster")
		for _, request := range append(runs, account("put", "app"), account("delete", "app"), account("put", "app")) {
			socket.Expect(dev, request, scenario.Succeeds)
		}

		socket.Expect(ctx, scenario.KubeWrite("", `delete{resource:"clusterrolebindings" name:"view"}`), scenario.Succeeds)
		socket.Expect(ctx, scenario.KubeWrite("shop", trustingNamespace), scenario.Succeeds)
		for _, request := range append(runs, account("put", "app"), account("delete", "app")) {
			socket.Expect(dev, request, scenario.NeedsAdmin, "trusted through")
			socket.Expect(ctx, request, scenario.Succeeds)
		}
		socket.Expect(dev, account("put", "own"), scenario.Succeeds)
		socket.Expect(dev, account("delete", "own"), scenario.Succeeds)
	})
}

func TestKubeTrustDoesNotPromoteAnotherUsersWorkload(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		socket := scenario.DialSocket(c, c.Leader())
		defer socket.Close()
		dev := call.AsPerson(ctx, scenario.AddUser(ctx, c, "dev", "deployer,stack=shop").ID(), "")
		socket.Expect(ctx, scenario.KubeWrite("shop", plainNamespace+shopBinding("app", "ClusterRole", "edit", "app")), scenario.Succeeds)
		socket.Expect(dev, scenario.KubeWrite("shop", `put{resource:"deployments" name:"web"}`+accountWorkload("web", "")), scenario.Succeeds)
		socket.Expect(ctx, scenario.KubeWrite("shop", trustingNamespace), "was written by a user who does not hold")
	})
}

func TestKubeTrustedAccountReadsOnlyAdminsSources(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		socket := scenario.DialSocket(c, c.Leader())
		defer socket.Close()
		dev := call.AsPerson(ctx, scenario.AddUser(ctx, c, "dev", "deployer,stack=shop").ID(), "")
		script, binding := scenario.KubeWrite("shop", `put{resource:"configmaps" name:"script"}`), scenario.KubeWrite("shop", shopBinding("app", "ClusterRole", "edit", "app"))
		workload := scenario.KubeWrite("shop", `put{resource:"deployments" name:"web" content:'{"volumes":[{"configMap":{"name":"script"}}]}'}`+accountWorkload("web", ""))
		socket.Expect(ctx, scenario.KubeWrite("shop", trustingNamespace), scenario.Succeeds)
		socket.Expect(ctx, binding, scenario.Succeeds)
		socket.Expect(dev, script, scenario.Succeeds)
		socket.Expect(ctx, script, scenario.Succeeds) // it may keep the deployer's keys
		socket.Expect(ctx, workload, "reads configmaps/script, which was written by")

		c.T().Log("the order of the writes does not matter")
		socket.Expect(ctx, scenario.KubeWrite("shop", `delete{resource:"rolebindings" name:"app"}`), scenario.Succeeds)
		socket.Expect(ctx, workload, scenario.Succeeds)
		socket.Expect(ctx, binding, "was written by a user who does not hold")

		socket.Expect(ctx, scenario.KubeWrite("shop", `delete{resource:"configmaps" name:"script"}`), scenario.Succeeds)
		socket.Expect(ctx, script, scenario.Succeeds)
		socket.Expect(ctx, binding, scenario.Succeeds)
	})
}

func TestKubeTrustCoversEarlierSources(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		socket := scenario.DialSocket(c, c.Leader())
		defer socket.Close()
		dev := call.AsPerson(ctx, scenario.AddUser(ctx, c, "dev", "deployer,stack=shop").ID(), "")
		const document = `put{resource:"deployments" name:"web" content:'{"volumes":[{"configMap":{"name":"script"}}]}'}`
		workload, trust := scenario.KubeWrite("shop", document+accountWorkload("web", "")), scenario.KubeWrite("shop", trustingNamespace)
		socket.Expect(dev, scenario.KubeWrite("shop", plainNamespace+`put{resource:"configmaps" name:"script"}`), scenario.Succeeds)

		c.T().Log("without the setting, the author of a source does not matter")
		socket.Expect(ctx, workload, scenario.Succeeds)
		socket.Expect(ctx, scenario.KubeWrite("shop", shopBinding("app", "ClusterRole", "edit", "app")), scenario.Succeeds)
		socket.Expect(ctx, scenario.KubeWrite("", `put{resource:"clusterrolebindings" name:"b" content:'{"roleRef":{"name":"view"},`+
			`"subjects":[{"kind":"ServiceAccount","namespace":"shop","name":"app"}]}'}`), scenario.Succeeds, "gains these rights")
		socket.Expect(ctx, scenario.KubeWrite("", `delete{resource:"clusterrolebindings" name:"b"}`), scenario.Succeeds)

		socket.Expect(ctx, trust, "configmaps/script of deployments/web .* was written by a user who does not hold")
		socket.Expect(ctx, scenario.KubeWrite("shop", `delete{resource:"deployments" name:"web"} remove{kind:KIND_SERVICE name:"shop_web"}`), scenario.Succeeds)
		socket.Expect(ctx, trust, scenario.Succeeds)
		c.Eventually("the removal", func() bool { return len(c.Serving("shop_web")) == 0 })
		socket.Expect(ctx, workload, "reads configmaps/script, which was written by")
	})
}

func TestKubeTrustSurvivesADeployersRemoval(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		socket := scenario.DialSocket(c, c.Leader())
		defer socket.Close()
		dev := call.AsPerson(ctx, scenario.AddUser(ctx, c, "dev", "deployer,stack=shop").ID(), "")
		const removeStack = `RemoveStack stack:"shop"`
		socket.Expect(ctx, scenario.KubeWrite("shop", plainNamespace+shopBinding("app", "ClusterRole", "edit", "app")), scenario.Succeeds)
		socket.Expect(dev, removeStack, scenario.Succeeds)

		for _, fields := range []string{trustingNamespace, shopBinding("app", "ClusterRole", "edit", "app")} {
			socket.Expect(ctx, scenario.KubeWrite("shop", fields), scenario.Succeeds)
			socket.Expect(dev, removeStack, scenario.NeedsAdmin, "which is trusted")
			socket.Expect(dev, scenario.KubeWrite("shop", `delete{resource:"namespaces" name:"shop"}`), scenario.NeedsAdmin, "which is trusted")
		}
		socket.Expect(ctx, removeStack, scenario.Succeeds)
	})
}

// A hook's binding is absent between upgrades. A deployer can then start a pod of its account, and delete the workload.
func TestKubeTrustExcludesTerminatingPods(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		socket := scenario.DialSocket(c, c.Leader())
		defer socket.Close()
		dev := call.AsPerson(ctx, scenario.AddUser(ctx, c, "dev", "deployer,stack=shop").ID(), "")
		c.Script("nginx", executortest.Behaviour{StopDelay: time.Hour})
		socket.Expect(ctx, scenario.KubeWrite("shop", trustingNamespace+`put{resource:"serviceaccounts" name:"app"}`), scenario.Succeeds)
		socket.Expect(dev, scenario.KubeWrite("shop", `put{resource:"deployments" name:"web"}`+accountWorkload("web", "")), scenario.Succeeds)
		c.Eventually("the pod", func() bool { return len(c.Serving("shop_web")) == 1 })
		pod := call.AsPerson(ctx, c.Serving("shop_web")[0].GetId(), "")
		removal := `delete{resource:"deployments" name:"web"} remove{kind:KIND_SERVICE name:"shop_web"}`
		socket.Expect(dev, scenario.KubeWrite("shop", removal), scenario.Succeeds)
		socket.Expect(ctx, scenario.KubeWrite("shop", shopBinding("app", "ClusterRole", "edit", "app")), scenario.Succeeds, "a terminating workload")
		socket.Expect(pod, scenario.KubeWrite("shop", accountWorkload("new", "privileged:true")), "pod was deleted")
	})
}

func TestKubeRestartNeedsNoPrivilege(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		socket := scenario.DialSocket(c, c.Leader())
		defer socket.Close()
		revision := func(hash, container string) string {
			labels := fmt.Sprintf(`labels{key:"pod-template-hash" value:%q} PODS`, hash)
			file := fmt.Sprintf(`objects{files{spec{kind:FILE_KIND_CONFIG name:"shop_pod" OWNED} content:"name=web-%s"}`, hash)
			workload := accountWorkload("web", `privileged:true files{kind:FILE_KIND_CONFIG name:"shop_pod"} `+container)
			return scenario.KubeWrite("shop", `put{resource:"deployments" name:"web" content:'{}'}`+strings.NewReplacer("PODS", labels, "objects{", file).Replace(workload))
		}
		dev := call.AsPerson(ctx, scenario.AddUser(ctx, c, "dev", "deployer,stack=shop").ID(), "")
		socket.Expect(ctx, revision("aaa", ""), scenario.Succeeds)
		c.Eventually("the pod", func() bool { return len(c.Serving("shop_web")) == 1 })
		time.Sleep(time.Minute)
		socket.Expect(dev, revision("bbb", ""), scenario.Succeeds)
		socket.Expect(dev, revision("ccc", `env:"A=b"`), scenario.NeedsAdmin)
		socket.Expect(dev, strings.Replace(revision("ccc", ""), "name=web", "name=other", 1), scenario.NeedsAdmin)
		latent := strings.Replace(revision("ccc", ""), "'{}'", `'{"spec":{"template":{"spec":{"imagePullSecrets":[{"name":"later"}]}}}}'`, 1)
		socket.Expect(dev, latent, scenario.NeedsAdmin)

		c.T().Log("a restart does not make the user an author of the workload")
		socket.Expect(ctx, scenario.KubeWrite("", `put{resource:"clusterrolebindings" name:"b" content:'{"roleRef":{"name":"view"},`+
			`"subjects":[{"kind":"ServiceAccount","namespace":"shop","name":"app"}]}'}`), scenario.Succeeds)
	})
}
