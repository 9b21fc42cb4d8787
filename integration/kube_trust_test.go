package integration_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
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
		t, socket := c.T(), dialSocket(c, c.Leader())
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
			socket.expect(caller, kubeWrite("shop", fields), patterns...)
		}
		dev := call.AsPerson(ctx, addUser(ctx, c, "dev", "deployer,stack=shop").ID(), "")
		hookBinding, writeSecret := shopBinding("hook", "Role", "hook", "hook"), `put{resource:"secrets" name:"gen"}`+accountWorkload("web", "")
		write(ctx, plainNamespace+hookRole+`put{resource:"serviceaccounts" name:"hook"}`, succeeds)
		write(ctx, hookBinding+shopBinding("app", "ClusterRole", "view", "app"), succeeds)
		write(ctx, hookWorkload(""), succeeds, "!cannot")
		c.Eventually("the hook", func() bool { return len(c.Serving("shop_hook")) == 1 })
		task := c.Serving("shop_hook")[0].GetId()
		hook, exec := call.AsPerson(ctx, task, ""), `FindContainer check_exec:true target:"`+task+`"`

		t.Log("the write that creates a conflict reports it, in either order")
		write(ctx, document+accountWorkload("web", ""), succeeds, "shop/hook cannot write secrets/gen", trustSetting)
		write(ctx, document+accountWorkload("web", ""), succeeds, "!cannot")
		write(ctx, `delete{resource:"rolebindings" name:"hook"}`, succeeds, "!cannot")
		write(ctx, hookBinding, succeeds, "shop/hook cannot write secrets/gen")
		write(hook, writeSecret, unheld+`, such as .*Resources:.*configmaps`, trustSetting, "!role admin|viewer|deployer")
		socket.expect(ctx, canHook, unheld)

		t.Log("an annotation has no effect unless an admin added it")
		write(dev, trustingNamespace, succeeds, "is ignored")
		write(ctx, trustingNamespace, succeeds, "is ignored")
		write(hook, writeSecret, unheld, "is ignored", "trust-bindings-.*, and then .*"+trustSetting)
		write(ctx, plainNamespace, succeeds)
		socket.expect(dev, exec, succeeds)
		write(ctx, trustingNamespace, succeeds, "deployments/hook in namespace shop gains these rights")
		write(hook, writeSecret, succeeds)
		socket.expect(ctx, canHook, `allowed\W+true`)

		t.Log("a deployer can neither use the account nor switch its protection off")
		write(dev, trustingNamespace, succeeds, "!is ignored")
		socket.expect(dev, exec, unheld)
		write(dev, hookWorkload(`env:"A=b"`), unheld)
		for _, fields := range []string{plainNamespace, hookRole, shopBinding("hook", "Role", "hook", "default"), `delete{resource:"rolebindings" name:"hook"}`} {
			write(dev, fields, needsAdmin)
		}
		write(hook, writeSecret, succeeds)

		t.Log("a binding of another author is rejected, or ends the trust with a warning")
		more := shopBinding("more", "Role", "hook", "hook")
		write(dev, more, needsAdmin, "shop/hook untrusted")
		write(hook, more, succeeds, "shop/hook untrusted .* must delete rolebindings/more")
		write(hook, accountWorkload("new", "privileged:true"), "admins wrote every role and binding .* must delete rolebindings/more")
		socket.expect(dev, exec, unheld)
	})
}

func TestKubeTrustDoesNotEndSilently(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		socket := dialSocket(c, c.Leader())
		defer socket.Close()
		dev := call.AsPerson(ctx, addUser(ctx, c, "dev", "deployer").ID(), "")
		const (
			untrusted = "shop/app untrusted in namespace shop"
			rules     = `"rules":[{"verbs":["update"],"apiGroups":["coordination.k8s.io"],"resources":["leases"]}]`
			role      = `put{resource:"clusterroles" name:"leases" content:'{` + rules + `}'}`
			forAll    = `put{resource:"rolebindings" name:"all" content:'{"roleRef":{"name":"leases"},"subjects":[{"kind":"Group","name":"system:serviceaccounts:shop"}]}'}`
			aggregate = `put{resource:"clusterroles" name:"part" content:'{"metadata":{"labels":{"rbac.authorization.k8s.io/aggregate-to-edit":"true"}},` + rules + `}'}`
		)
		bindings := kubeWrite("shop", shopBinding("app", "ClusterRole", "edit", "app"))
		unbind := kubeWrite("shop", `delete{resource:"rolebindings" name:"app"}`)
		socket.expect(ctx, kubeWrite("", role), succeeds)
		socket.expect(ctx, kubeWrite("shop", trustingNamespace+shopBinding("cron", "ClusterRole", "leases", "cron")), succeeds, "!untrusted")
		socket.expect(ctx, bindings, succeeds, "!untrusted")

		socket.expect(dev, kubeWrite("shop", forAll), needsAdmin, untrusted)
		socket.expect(dev, kubeWrite("", aggregate), needsAdmin, untrusted)
		for _, fields := range []string{role, `delete{resource:"clusterroles" name:"leases"}`} {
			socket.expect(dev, kubeWrite("", fields), needsAdmin, "shop/cron untrusted")
		}

		c.T().Log("other accounts, and rights that only read, leave the trust alone")
		socket.expect(dev, kubeWrite("shop", shopBinding("own", "ClusterRole", "edit", "own")+shopBinding("view", "ClusterRole", "view", "app")), succeeds, "!untrusted")

		c.T().Log("an admin gets a warning, unless the write only removes a binding")
		socket.expect(ctx, kubeWrite("shop", plainNamespace), succeeds, untrusted, trustSetting)
		socket.expect(ctx, kubeWrite("shop", trustingNamespace), succeeds, "!untrusted")
		socket.expect(ctx, unbind, succeeds, "!untrusted")
		socket.expect(dev, kubeWrite("shop", shopBinding("early", "ClusterRole", "leases", "app")), succeeds)
		socket.expect(ctx, bindings, succeeds, untrusted, "must delete rolebindings/early")
	})
}

func TestKubeTrustCoversAccountsAndRuns(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		socket := dialSocket(c, c.Leader())
		defer socket.Close()
		dev := call.AsPerson(ctx, addUser(ctx, c, "dev", "deployer,stack=shop").ID(), "")
		cronJob := strings.Replace(accountWorkload("web", ""), "replicated{replicas:1}", `replicated_job{completions:1} job{schedule:"0 0 1 1 *" overlap:OVERLAP_REPLACE}`, 1)
		account := func(verb, name string) string {
			return kubeWrite("shop", fmt.Sprintf(`%s{resource:"serviceaccounts" name:%q}`, verb, name))
		}
		const clusterView = `put{resource:"clusterrolebindings" name:"view" content:'{"roleRef":{"name":"view"},` +
			`"subjects":[{"kind":"ServiceAccount","namespace":"shop","name":"app"}]}'}`
		runs := []string{`RunService service:"shop_web"`, `RestartStack stack:"shop" services:"shop_web"`}
		socket.expect(ctx, kubeWrite("shop", plainNamespace+shopBinding("app", "ClusterRole", "edit", "app")), succeeds)
		socket.expect(ctx, kubeWrite("", clusterView), succeeds)
		socket.expect(ctx, kubeWrite("shop", `put{resource:"deployments" name:"web"}`+cronJob), succeeds)
		socket.expect(dev, `RunService service:"shop_web" args:"id"`, needsAdmin, "in the whole cluster")
		for _, request := range append(runs, account("put", "app"), account("delete", "app"), account("put", "app")) {
			socket.expect(dev, request, succeeds)
		}

		socket.expect(ctx, kubeWrite("", `delete{resource:"clusterrolebindings" name:"view"}`), succeeds)
		socket.expect(ctx, kubeWrite("shop", trustingNamespace), succeeds)
		for _, request := range append(runs, account("put", "app"), account("delete", "app")) {
			socket.expect(dev, request, needsAdmin, "trusted through")
			socket.expect(ctx, request, succeeds)
		}
		socket.expect(dev, account("put", "own"), succeeds)
		socket.expect(dev, account("delete", "own"), succeeds)
	})
}

func TestKubeTrustDoesNotPromoteAnotherUsersWorkload(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		socket := dialSocket(c, c.Leader())
		defer socket.Close()
		dev := call.AsPerson(ctx, addUser(ctx, c, "dev", "deployer,stack=shop").ID(), "")
		socket.expect(ctx, kubeWrite("shop", plainNamespace+shopBinding("app", "ClusterRole", "edit", "app")), succeeds)
		socket.expect(dev, kubeWrite("shop", `put{resource:"deployments" name:"web"}`+accountWorkload("web", "")), succeeds)
		socket.expect(ctx, kubeWrite("shop", trustingNamespace), "was written by a user who does not hold")
	})
}

func TestKubeTrustedAccountReadsOnlyAdminsSources(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		socket := dialSocket(c, c.Leader())
		defer socket.Close()
		dev := call.AsPerson(ctx, addUser(ctx, c, "dev", "deployer,stack=shop").ID(), "")
		script, binding := kubeWrite("shop", `put{resource:"configmaps" name:"script"}`), kubeWrite("shop", shopBinding("app", "ClusterRole", "edit", "app"))
		workload := kubeWrite("shop", `put{resource:"deployments" name:"web" content:'{"volumes":[{"configMap":{"name":"script"}}]}'}`+accountWorkload("web", ""))
		socket.expect(ctx, kubeWrite("shop", trustingNamespace), succeeds)
		socket.expect(ctx, binding, succeeds)
		socket.expect(dev, script, succeeds)
		socket.expect(ctx, script, succeeds) // it may keep the deployer's keys
		socket.expect(ctx, workload, "reads configmaps/script, which was written by")

		c.T().Log("the order of the writes does not matter")
		socket.expect(ctx, kubeWrite("shop", `delete{resource:"rolebindings" name:"app"}`), succeeds)
		socket.expect(ctx, workload, succeeds)
		socket.expect(ctx, binding, "was written by a user who does not hold")

		socket.expect(ctx, kubeWrite("shop", `delete{resource:"configmaps" name:"script"}`), succeeds)
		socket.expect(ctx, script, succeeds)
		socket.expect(ctx, binding, succeeds)
	})
}

func TestKubeTrustCoversEarlierSources(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		socket := dialSocket(c, c.Leader())
		defer socket.Close()
		dev := call.AsPerson(ctx, addUser(ctx, c, "dev", "deployer,stack=shop").ID(), "")
		const document = `put{resource:"deployments" name:"web" content:'{"volumes":[{"configMap":{"name":"script"}}]}'}`
		workload, trust := kubeWrite("shop", document+accountWorkload("web", "")), kubeWrite("shop", trustingNamespace)
		socket.expect(dev, kubeWrite("shop", plainNamespace+`put{resource:"configmaps" name:"script"}`), succeeds)

		c.T().Log("without the setting, the author of a source does not matter")
		socket.expect(ctx, workload, succeeds)
		socket.expect(ctx, kubeWrite("shop", shopBinding("app", "ClusterRole", "edit", "app")), succeeds)
		socket.expect(ctx, kubeWrite("", `put{resource:"clusterrolebindings" name:"b" content:'{"roleRef":{"name":"view"},`+
			`"subjects":[{"kind":"ServiceAccount","namespace":"shop","name":"app"}]}'}`), succeeds, "gains these rights")
		socket.expect(ctx, kubeWrite("", `delete{resource:"clusterrolebindings" name:"b"}`), succeeds)

		socket.expect(ctx, trust, "configmaps/script of deployments/web .* was written by a user who does not hold")
		socket.expect(ctx, kubeWrite("shop", `delete{resource:"deployments" name:"web"} remove{kind:KIND_SERVICE name:"shop_web"}`), succeeds)
		socket.expect(ctx, trust, succeeds)
		c.Eventually("the removal", func() bool { return len(c.Serving("shop_web")) == 0 })
		socket.expect(ctx, workload, "reads configmaps/script, which was written by")
	})
}

func TestKubeTrustSurvivesADeployersRemoval(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		socket := dialSocket(c, c.Leader())
		defer socket.Close()
		dev := call.AsPerson(ctx, addUser(ctx, c, "dev", "deployer,stack=shop").ID(), "")
		const removeStack = `RemoveStack stack:"shop"`
		socket.expect(ctx, kubeWrite("shop", plainNamespace+shopBinding("app", "ClusterRole", "edit", "app")), succeeds)
		socket.expect(dev, removeStack, succeeds)

		for _, fields := range []string{trustingNamespace, shopBinding("app", "ClusterRole", "edit", "app")} {
			socket.expect(ctx, kubeWrite("shop", fields), succeeds)
			socket.expect(dev, removeStack, needsAdmin, "which is trusted")
			socket.expect(dev, kubeWrite("shop", `delete{resource:"namespaces" name:"shop"}`), needsAdmin, "which is trusted")
		}
		socket.expect(ctx, removeStack, succeeds)
	})
}

// A hook's binding is absent between upgrades. A deployer can then start a pod of its account, and delete the workload.
func TestKubeTrustExcludesTerminatingPods(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		socket := dialSocket(c, c.Leader())
		defer socket.Close()
		dev := call.AsPerson(ctx, addUser(ctx, c, "dev", "deployer,stack=shop").ID(), "")
		c.Script("nginx", executortest.Behaviour{StopDelay: time.Hour})
		socket.expect(ctx, kubeWrite("shop", trustingNamespace+`put{resource:"serviceaccounts" name:"app"}`), succeeds)
		socket.expect(dev, kubeWrite("shop", `put{resource:"deployments" name:"web"}`+accountWorkload("web", "")), succeeds)
		c.Eventually("the pod", func() bool { return len(c.Serving("shop_web")) == 1 })
		pod := call.AsPerson(ctx, c.Serving("shop_web")[0].GetId(), "")
		removal := `delete{resource:"deployments" name:"web"} remove{kind:KIND_SERVICE name:"shop_web"}`
		socket.expect(dev, kubeWrite("shop", removal), succeeds)
		socket.expect(ctx, kubeWrite("shop", shopBinding("app", "ClusterRole", "edit", "app")), succeeds, "a terminating workload")
		socket.expect(pod, kubeWrite("shop", accountWorkload("new", "privileged:true")), "pod was deleted")
	})
}

func TestKubeRestartNeedsNoPrivilege(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		socket := dialSocket(c, c.Leader())
		defer socket.Close()
		revision := func(hash, container string) string {
			labels := fmt.Sprintf(`labels{key:"pod-template-hash" value:%q} PODS`, hash)
			file := fmt.Sprintf(`objects{files{spec{kind:FILE_KIND_CONFIG name:"shop_pod" OWNED} content:"name=web-%s"}`, hash)
			workload := accountWorkload("web", `privileged:true files{kind:FILE_KIND_CONFIG name:"shop_pod"} `+container)
			return kubeWrite("shop", `put{resource:"deployments" name:"web" content:'{}'}`+strings.NewReplacer("PODS", labels, "objects{", file).Replace(workload))
		}
		dev := call.AsPerson(ctx, addUser(ctx, c, "dev", "deployer,stack=shop").ID(), "")
		socket.expect(ctx, revision("aaa", ""), succeeds)
		c.Eventually("the pod", func() bool { return len(c.Serving("shop_web")) == 1 })
		time.Sleep(time.Minute)
		socket.expect(dev, revision("bbb", ""), succeeds)
		socket.expect(dev, revision("ccc", `env:"A=b"`), needsAdmin)
		socket.expect(dev, strings.Replace(revision("ccc", ""), "name=web", "name=other", 1), needsAdmin)
		latent := strings.Replace(revision("ccc", ""), "'{}'", `'{"spec":{"template":{"spec":{"imagePullSecrets":[{"name":"later"}]}}}}'`, 1)
		socket.expect(dev, latent, needsAdmin)

		c.T().Log("a restart does not make the user an author of the workload")
		socket.expect(ctx, kubeWrite("", `put{resource:"clusterrolebindings" name:"b" content:'{"roleRef":{"name":"view"},`+
			`"subjects":[{"kind":"ServiceAccount","namespace":"shop","name":"app"}]}'}`), succeeds)
	})
}
