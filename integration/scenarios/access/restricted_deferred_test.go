package access

import (
	"fmt"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/internal/volume/anonymous"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

// These tests make calls that reach a restricted service only later, through a write by muster itself or by an admin.

// A task can first write to its anonymous volume during its shutdown, as Redis does.
func TestAnonymousVolumeOfAStoppingTaskCannotBeClaimed(t *testing.T) {
	withRestrictedScene(t, func(s *restrictedScene) {
		dev := s.addPerson("dev", "deployer,stack=shop")
		s.Script("slow", executortest.Behaviour{StopDelay: time.Minute})
		const create = "service create -q --stop-grace-period 2m --mount dst=/data --label " + shopLabel
		s.admin(create+" --name shop_cache --cap-add SYS_ADMIN slow", create+" --name shop_twin slow")
		future, twin := anonymous.Name(s.Serving("shop_cache")[0], "/data"), anonymous.Name(s.Serving("shop_twin")[0], "/data")
		dev.may("DELETE /services/shop_cache", "DELETE /services/shop_twin")
		dev.mayNot(mountByCommand("r1", future), mountByCommand("r2", future[:len(future)-1]+"{{.Task.Slot}}"))
		dev.may(mountByCommand("a", twin))
	})
}

// The Kubernetes API deletes an expired Job as root, together with the objects that name it as their owner.
func TestOwnerReferenceCannotDeleteARestrictedClaim(t *testing.T) {
	withRestrictedScene(t, func(s *restrictedScene) {
		dev := s.addPerson("dev", "deployer,stack=kube")
		put := func(resource, name, content string) string {
			return fmt.Sprintf(`put{resource:%q name:%q content:%q}`, resource, name, content)
		}
		const (
			owned   = `{"metadata":{"ownerReferences":[{"kind":"Job","name":"short","uid":"1"}]}}`
			deletes = `{"spec":{"persistentVolumeClaimRetentionPolicy":{"whenDeleted":"Delete"},"volumeClaimTemplates":[{"metadata":{"name":"data"}}]}}`
			set     = `{"spec":{"volumeClaimTemplates":[{"metadata":{"name":"data"}}]}}`
			claim   = `volumes{spec{name:"kube_data-pg-0" labels{key:"muster.kube.owner" value:"persistentvolumeclaims/data-pg-0"} labels{key:"muster.admin-only" value:"true"}}}`
		)
		s.socket.Expect(s.T().Context(), scenario.KubeWrite("kube", put("statefulsets", "pg", set)+put("persistentvolumeclaims", "data-pg-0", "{}")+"objects{"+claim+"}"), scenario.Succeeds)
		dev.mayNot("kube "+put("persistentvolumeclaims", "data", owned), "kube "+put("namespaces", "kube", owned),
			"kube "+put("statefulsets", "pg", owned[:len(owned)-1]+","+set[1:]), "kube "+put("statefulsets", "pg", deletes))
		dev.may("kube "+put("persistentvolumeclaims", "other", owned), "kube "+put("statefulsets", "web", deletes), "kube "+put("statefulsets", "web", owned),
			"kube "+put("persistentvolumeclaims", "data", `{"metadata":{"labels":{"a":"b"}}}`))
	})
}

func TestRestrictiveVolumeLabelsNeedAnAdmin(t *testing.T) {
	withRestrictedScene(t, func(s *restrictedScene) {
		dev := s.addPerson("dev", "deployer,stack=shop")
		dev.mayNot("muster volume update --label-add muster.admin-only=true shop_webdata",
			"muster volume create --label muster.admin-only=true --label "+shopLabel+" shop_new",
			"muster volume update --label-add muster.snapshot.max-pause=1s shop_agentdata")
	})
}

// A service that mounts a volume with the label is admin-only, so its image updates also move its admin-only peers.
func TestLabelCannotExtendImageUpdatesToARestrictedService(t *testing.T) {
	scenario.WithImageScene(t, cluster.Config{Managers: 1}, func(s scenario.ImageScene) {
		s.Run(`{services: {web: {image: "app:1", volumes: ["v:/d"]}, agent: {image: "app:1", cap_add: [SYS_ADMIN]}}, volumes: {v: {}}}`, "stack deploy -c - lab", 0, "")
		s.Run("", "service update -q --image-updates apply lab_web", 0, "")
		dev := scenario.ConnectUser(s.Ctx, s.Cluster, "dev", "deployer,stack=lab")
		defer dev.Close()
		dev.Expect(s.Ctx, `UpdateVolume name:"lab_v" add_labels{key:"muster.admin-only" value:"true"}`, "needs the role admin")
		s.Registry.Push("app:1", "second")
		s.PassCheck()
		s.ExpectImage("lab_agent", s.First)
	})
}

// A rollback resolves the name of a deleted config again, and a deploy switches from a removed config to a new one.
func TestDeployerCannotReplaceTheRemovedConfigOfARestrictedService(t *testing.T) {
	withRestrictedScene(t, func(s *restrictedScene) {
		dev := s.addPerson("dev", "deployer,stack=shop")
		create := func(name string) string { return "muster config create --label " + shopLabel + " " + name + " - < x" }
		dev.may(create("shop_deleted"), create("shop_removed"), create("shop_twin"))
		s.admin("service update -q --config-add shop_deleted shop_agent", "service update -q --config-rm shop_deleted --config-add shop_removed shop_agent",
			"service update -q --config-rm shop_removed shop_agent", "service update -q --config-add shop_twin shop_web", "service update -q --config-rm shop_twin shop_web")
		time.Sleep(time.Minute)
		dev.may("muster config rm shop_deleted shop_twin", "DELETE /configs/shop_removed")
		s.admin("service rollback -q shop_agent")
		dev.mayNot(create("shop_deleted"), create("shop_removed"))
		dev.may(create("shop_twin"))
	})
}

// A failed restart returns to the last complete rollout, which may be older than the current spec.
func TestRestartCannotFallBackToARestrictedVolume(t *testing.T) {
	withRestrictedScene(t, func(s *restrictedScene) {
		dev := s.addPerson("dev", "deployer,stack=shop")
		s.Script("broken", executortest.Behaviour{ExitAfter: time.Second, Exit: executor.Exit{Code: 1}})
		dev.may(mountByCommand("early", "shop_late"))
		time.Sleep(time.Minute)
		dev.may("muster service update -d --mount-rm /x --image broken --update-failure-action continue shop_early")
		s.Eventually("the end of the rollout", func() bool { return rollout.IsOver(s.Service("shop_early").GetUpdate().GetState()) })
		time.Sleep(time.Minute)
		s.admin("service create -q --name late --cap-add SYS_ADMIN --mount src=shop_late,dst=/d nginx")
		dev.mayNot("muster service update -d --env-add A=1 --update-failure-action rollback shop_early")
	})
}
