package docker

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/worker/executor/executortest"
)

// rotation acts on the service web and its secrets through one manager.
type rotation struct {
	scenario.Operator

	on string
}

func (r rotation) muster(line, want string) string {
	r.T().Helper()
	return r.RunWithInput(r.on, "", line, 0, want)
}

// createSecret returns the new secret's ID.
func (r rotation) createSecret(nameAndOptions, content string) string {
	r.T().Helper()
	return strings.TrimSpace(r.RunWithInput(r.on, content, "secret create "+nameAndOptions+" -", 0, ""))
}

func (r rotation) docker(method, path, body string, want int) {
	r.T().Helper()
	if status, text, err := scenario.DockerSend(r.T().Context(), r.Nodes[r.on], method, path, body); status != want {
		r.T().Fatalf("%s %s: %d %s %v, want %d", method, path, status, text, err, want)
	}
}

func (r rotation) removeSecret(name string) {
	r.T().Helper()
	r.docker(http.MethodDelete, "/secrets/"+name, "", http.StatusNoContent)
}

// update sends a spec of web with the secret "key" of that ID.
func (r rotation) update(secretID string, replicas, want int) {
	r.T().Helper()
	var svc swarm.Service
	scenario.DockerGet(r.T().Context(), r.T(), r.Nodes[r.on], "/services/web")(&svc)
	r.docker(http.MethodPost, "/services/web/update?version="+svc.Version.String(), fmt.Sprintf(`{"Name":"web","Mode":{"Replicated":{"Replicas":%d}},
		"TaskTemplate":{"ContainerSpec":{"Image":"app:1","Secrets":[{"SecretID":%q,"SecretName":"key","File":{"Name":"key","UID":"0","GID":"0","Mode":292}}]}}}`,
		replicas, secretID), want)
}

// awaitContent waits until the service's rollout is over, and the nodes of its tasks get that content for them.
func (r rotation) awaitContent(service string, replicas int, want string) {
	r.T().Helper()
	r.Within(5*time.Minute, fmt.Sprintf("%d tasks of %s with %q", replicas, service, want), func() bool {
		tasks := r.Serving(service)
		isOver := rollout.IsOver(r.Service(service).GetUpdate().GetState())
		return isOver && len(tasks) == replicas && !slices.ContainsFunc(tasks, func(t *clusterpb.Task) bool { return r.contentOf(t) != want })
	})
}

func (r rotation) contentOf(t *clusterpb.Task) string {
	for _, n := range r.Nodes {
		if f := t.GetFiles()[0]; n.ID == t.GetNodeId() && r.Up(n) {
			got, _ := cluster.FetchFile(r.T().Context(), n, &dispatchpb.FetchFileRequest{FileId: f.GetFileId(), Revision: f.GetRevision()})
			return string(got.GetContent())
		}
	}
	return ""
}

func (r rotation) awaitDeletion(secretID string) {
	r.T().Helper()
	r.Eventually("the removed secret's content to be deleted", func() bool {
		_, kept := r.State().FileContent(secretID, 1)
		return !kept && !state.HasRemovedFiles(r.State())
	})
}

// TestRemovedSecretOutlastsARollout removes a secret during a rollout, and reuses its name. The leader and a worker then
// fail, and so does the new version.
func TestRemovedSecretOutlastsARollout(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		leader := c.Leader()
		r := rotation{scenario.Operator{Cluster: c}, c.Others(leader)[0].Name}
		c.Script("app:2", executortest.Behaviour{PrepareDelay: 2 * time.Minute, ExitAtOnce: true, Exit: scenario.Exit(1)})
		old := r.createSecret("key", "one")
		r.createSecret("next", "two")
		r.muster("service create -q --name web --replicas 4 --constraint node.role==worker --update-failure-action rollback --secret key app:1", "")
		r.docker(http.MethodDelete, "/secrets/key", "", http.StatusBadRequest)
		r.muster("service update -d --image app:2 --secret-add source=next,target=key web", "")
		r.RunWithInput(r.on, "", "secret rm key", 1, "secret key is in use until the tasks of service web have stopped")

		r.removeSecret("key")
		r.docker(http.MethodGet, "/secrets/"+old, "", http.StatusNotFound)
		r.docker(http.MethodDelete, "/secrets/"+old, "", http.StatusNotFound)
		r.muster("secret ls --format {{.Name}}", "^next\n$")
		r.createSecret("key", "another")
		if got := scenario.PastEvents(ctx, c.T(), c.Nodes[r.on], "{{.Action}}", "--since", "1h", "--filter", "type=secret"); got != "create\ncreate\nremove\ncreate\n" {
			c.T().Errorf("the events of secrets are %q", got)
		}

		c.Crash(leader)
		c.PowerOff(c.Nodes["w1"])
		c.Eventually("old tasks to move to w2", func() bool {
			return len(scenario.ServingTaskIDs(c, "web", c.Nodes["w2"])) >= 3 && !rollout.IsRollback(c.Service("web").GetUpdate().GetState())
		})
		r.awaitContent("web", 4, "one")

		r.muster("service rm web", "")
		r.awaitDeletion(old)
		r.muster("secret inspect --format {{.Spec.Name}} key", "^key\n$")
	})
}

// TestServiceKeepsRemovedSecretUntilItIsReplaced changes a service that has been rolled back to a removed secret.
func TestServiceKeepsRemovedSecretUntilItIsReplaced(t *testing.T) {
	for name, replace := range map[string]func(r rotation, secretID string){
		"engine API": func(r rotation, secretID string) { r.update(secretID, 3, http.StatusOK) },
		"command":    func(r rotation, _ string) { r.muster("service update -q --secret-add key web", "") },
	} {
		t.Run(name, func(t *testing.T) {
			cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(_ context.Context, c *cluster.Cluster) {
				r := rotation{scenario.Operator{Cluster: c}, "m1"}
				old := r.createSecret("key", "one")
				r.createSecret("next", "two")
				r.muster("service create -q --name web --secret key app:1", "")
				r.muster("service update -q --secret-add source=next,target=key web", "")
				r.removeSecret("key")
				r.update(old, 1, http.StatusBadRequest)

				r.muster("service rollback web", "secret key was removed")
				r.RunWithInput("m1", "", "service update --secret-add key web", 1, `no secret "key"`)
				r.muster("service update -q --env-add A=b web", "")
				created := r.createSecret("key", "another")
				r.muster("service scale web=2", "")
				r.muster("service restart -q web", "")
				r.update(old, 3, http.StatusOK)
				r.awaitContent("web", 3, "one")

				replace(r, created)
				r.awaitContent("web", 3, "another")
			})
		})
	}
}

func TestStackRollbackRestoresRemovedExternalSecret(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		r, root := rotation{scenario.Operator{Cluster: c}, "m1"}, scenario.DialSocket(c, c.Nodes["m1"])
		defer root.Close()
		deploy := func(secret string, want ...string) {
			root.Expect(ctx, fmt.Sprintf(`Apply stack:"shop" objects{services{spec{name:"shop_web" replicated{replicas:1}
				task{containers{image:"app:1" files{kind:FILE_KIND_SECRET name:%q}}}}}}`, secret), want...)
		}
		r.createSecret("key", "one")
		r.createSecret("next", "two")
		deploy("key", scenario.Succeeds)
		r.awaitContent("shop_web", 1, "one")
		deploy("next", scenario.Succeeds)
		r.awaitContent("shop_web", 1, "two")
		r.removeSecret("key")
		deploy("key", `no secret "key"`)

		r.createSecret("key", "another")
		r.muster("stack rollback shop", "")
		r.awaitContent("shop_web", 1, "one")
		deploy("key", scenario.Succeeds, `field:\s*"secret key"`)
		r.awaitContent("shop_web", 1, "another")
	})
}

func TestRemovedSecretSurvivesARestore(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1, Idle: 1}, func(_ context.Context, c *cluster.Cluster) {
		r := rotation{scenario.Operator{Cluster: c}, "m1"}
		old := r.createSecret("key", "one")
		r.createSecret("next", "two")
		r.muster("service create -q --name web --constraint node.role==worker --secret key app:1", "")
		r.muster("service update -q --secret-add source=next,target=key web", "")
		r.removeSecret("key")
		archive := r.Archive()
		c.PowerOff(c.Nodes["m1"])
		r.on = "i1"
		r.Restore("i1", archive, "", "Restored the cluster")
		r.AwaitSessions(time.Minute, "w1")

		r.muster("secret ls --format {{.Name}}", "^next\n$")
		r.muster("service rollback web", "")
		r.awaitContent("web", 1, "one")
		r.muster("service rm web", "")
		r.awaitDeletion(old)
	})
}

// Until an upgrade is finalized, a removal waits for the tasks of a removed service, and fails during a rollout.
func TestSecretRemovalInFormatSix(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(_ context.Context, c *cluster.Cluster) {
		r, m1 := rotation{scenario.Operator{Cluster: c}, "m1"}, c.Nodes["m1"]
		c.StopGracefully(m1)
		cluster.FoundedWithFormat(m1, format.Sixth)
		c.Restart(m1)
		c.Leader()
		c.Script("app:1", executortest.Behaviour{StopDelay: 5 * time.Second})
		r.createSecret("key", "one")
		r.createSecret("next", "two")
		r.muster("service create -q --name web --secret key app:1", "")
		r.muster("service update -d --secret-add source=next,target=key web", "")
		r.docker(http.MethodDelete, "/secrets/key", "", http.StatusBadRequest)
		r.awaitContent("web", 1, "two")
		r.docker(http.MethodDelete, "/services/web", "", http.StatusOK)
		r.removeSecret("next")
	})
}

// TestRemovedSecretKeepsItsScope reuses the names of removed secrets in other scopes.
func TestRemovedSecretKeepsItsScope(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		r, ann := rotation{scenario.Operator{Cluster: c}, "m1"}, scenario.ConnectUser(ctx, c, "ann", "deployer,label=team=a")
		defer ann.Close()
		c.Script("app:1", executortest.Behaviour{StopDelay: 5 * time.Second})
		r.createSecret("--label team=a key", "one")
		r.createSecret("--label team=a next", "two")
		r.createSecret("shared", "the admin's")
		for service, secret := range map[string]string{"web": "key", "lent": "shared"} {
			r.muster(fmt.Sprintf("service create -q --name %s --label team=a --secret %s app:1", service, secret), "")
			r.muster(fmt.Sprintf("service update -d --secret-rm %s --secret-add next %s", secret, service), "")
			r.removeSecret(secret)
		}
		r.createSecret("--label team=b key", "team b's")
		r.createSecret("--label team=a shared", "team a's")
		r.awaitContent("web", 1, "two")
		r.awaitContent("lent", 1, "two")

		ann.Expect(ctx, `RollbackService service:"lent"`, scenario.OutOfScope)
		ann.Expect(ctx, `RollbackService service:"web"`, scenario.Succeeds)
		r.awaitContent("web", 1, "one")
		const update = `UpdateService service:"web" spec{name:"web" labels{key:"team" value:"a"} replicated{replicas:1} update{canary:1}
			task{containers{image:"app:3" files{kind:FILE_KIND_SECRET name:"key"}}}}`
		ann.Expect(ctx, update+` added_files{kind:FILE_KIND_SECRET name:"key"}`, scenario.OutOfScope)
		ann.Expect(ctx, update, scenario.Succeeds)
		c.Eventually("the canary to wait", func() bool { return len(c.Serving("web")) == 2 })
		time.Sleep(time.Minute)
		ann.Expect(ctx, `ControlRollout service:"web" action:ACTION_PROMOTE`, scenario.Succeeds)
		r.awaitContent("web", 1, "one")
	})
}

// TestStoppingTaskStaysInScope removes a service that has moved from the scope of bob to that of ann.
func TestStoppingTaskStaysInScope(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		ann, bob := scenario.ConnectUser(ctx, c, "ann", "deployer,label=team=a"), scenario.ConnectUser(ctx, c, "bob", "deployer,label=team=b")
		defer ann.Close()
		defer bob.Close()
		c.Script("app:1", executortest.Behaviour{StopDelay: 5 * time.Second})
		scenario.RunOnM1(ctx, c, "network create --label team=a back",
			`service create -q --name web --label team=b --env TEAM={{.Service.Labels.team}} --network back app:1`)
		taskID := c.Serving("web")[0].GetId()
		scenario.RunOnM1(ctx, c, "service update -d --label-add team=a web")

		ann.Expect(ctx, `RemoveService service:"web"`, scenario.Succeeds)
		ann.Expect(ctx, `ListTasks`, taskID)
		ann.Expect(ctx, `ListContainers`, taskID)
		ann.Expect(ctx, `GetNetwork network:"back"`, `users:\s*{[^}]*"web"`)
		bob.Expect(ctx, `ListTasks`, "!"+taskID)
		bob.Expect(ctx, fmt.Sprintf(`GetTask task:%q`, taskID), scenario.OutOfScope)

		c.Eventually("the task to be deleted", func() bool { return state.TaskCount(c.State()) == 0 })
		ann.Expect(ctx, `WatchEvents no_follow:true filters:"type=task"`, `action:\s*"destroy"`)
	})
}
