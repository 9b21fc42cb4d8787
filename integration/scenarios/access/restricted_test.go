package access

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/internal/volume/anonymous"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/raftstore/state"
)

// uses returns calls that read a volume through each interface of the stack shop.
func uses(prefix, volume string) []string {
	return []string{
		"muster volume backup --live " + volume,
		mountByCommand(prefix+"1", volume), mountByEngine(prefix+"2", volume), mountByStack(prefix+"3", volume),
	}
}

func TestVolumesStayRestrictedAfterTheirService(t *testing.T) {
	withRestrictedScene(t, func(s *restrictedScene) {
		dev, operator := s.addPerson("dev", "deployer,stack=shop"), s.addPerson("op", "operator")
		s.addCopies()
		dev.mayNot(uses("r", s.kept["agent"])...)
		dev.may("muster service rm shop_agent shop_web")
		time.Sleep(time.Minute)
		s.Crash(s.Nodes["m1"])
		s.Restart(s.Nodes["m1"])
		time.Sleep(time.Minute)

		for _, name := range []string{s.kept["agent"], "shop_agentdata"} {
			dev.mayNot(uses("r", name)...)
			dev.mayNot("muster volume rm "+name, "DELETE /volumes/"+name, "muster volume update --label-rm muster.admin-only "+name,
				"muster volume update --label-add muster.backup=off "+name, mountByCommand("agent", name))
			s.RunWithInput("m1", "", "volume inspect --pretty "+name, 0, "Restricted by: +shop_agent")
		}
		dev.mayNot("muster stack rm --volumes shop < y\n", "muster volume snapshot restore --to shop_mine shop_agentdata s",
			"muster volume backups restore --to shop_mine shop_agentdata", "muster backup fetch shop_agentdata rows", "muster backup files shop_agentdata")
		operator.mayNot("muster volume backup shop_agentdata-snapshot", "muster volume backup shop_agentdata-backup",
			"muster volume rm shop_agentdata-snapshot", `ChooseVolumeCopy name:"shop_agentdata" empty:true`)

		s.T().Log("the volumes of the ordinary twin stay open")
		dev.may(uses("a", s.kept["web"])...)
		dev.may(uses("b", "shop_webdata")...)
		dev.may("muster backup fetch shop_webdata rows", "muster volume backup shop_webdata-snapshot", "muster volume backup shop_webdata-backup")

		s.T().Log("a prune leaves the restricted volumes, and succeeds")
		operator.may("muster volume prune -af", `POST /volumes/prune?filters={"all":["true"]}`)
		for _, name := range []string{s.kept["agent"], "shop_agentdata", "shop_agentdata-snapshot", "shop_agentdata-backup"} {
			_, err := os.Stat(s.rows(name))
			s.must(err)
		}

		s.T().Log("the backups outlast the volume, and so does the restriction")
		s.admin("volume rm shop_agentdata")
		time.Sleep(time.Minute)
		dev.mayNot("muster backup fetch shop_agentdata rows", "muster volume backups restore shop_agentdata",
			"muster volume create --label "+shopLabel+" shop_agentdata")
		s.admin("volume backups restore shop_agentdata")
		dev.mayNot("muster volume backup shop_agentdata")

		s.T().Log("without backups, the record ends with the volume")
		s.admin("volume rm " + s.kept["agent"])
		time.Sleep(time.Minute)
		if r, exists := state.VolumeRestriction(s.State(), s.kept["agent"]); exists {
			s.T().Errorf("the record remains: %v", r)
		}
	})
}

func TestAdminHandsAVolumeBack(t *testing.T) {
	withRestrictedScene(t, func(s *restrictedScene) {
		dev := s.addPerson("dev", "deployer,stack=shop")
		s.addCopies()
		const release = "volume update --label-rm muster.admin-only "
		s.RunWithInput("m1", "", release+"shop_agentdata", 0, "still restricted by service shop_agent")
		dev.may("muster service rm shop_agent")
		time.Sleep(time.Minute)
		dev.mayNot("muster volume backup shop_agentdata")

		for i, name := range []string{"shop_agentdata", s.kept["agent"], "shop_agentdata-snapshot"} {
			s.admin(release + name)
			time.Sleep(time.Minute)
			dev.may(uses(fmt.Sprint("v", i), name)...)
		}
		dev.may("muster backup fetch shop_agentdata rows")
	})
}

func TestVolumeFollowsTheSettingsOfItsOwnService(t *testing.T) {
	withRestrictedScene(t, func(s *restrictedScene) {
		dev := s.addPerson("dev", "deployer,stack=shop")
		s.T().Log("an admin's tool does not take a team's volume away")
		s.admin("service create -q --name tool --cap-add SYS_ADMIN --mount src=shop_webdata,dst=/d nginx")
		dev.may("muster service update -q --env-add A=1 shop_web", "muster volume update --label-add muster.backup=off shop_webdata")
		s.admin("service rm tool")
		time.Sleep(time.Minute)
		dev.may("muster volume backup --live shop_webdata")

		s.T().Log("a shared directory does not open the rest of the volume, and neither does an admin's ordinary service")
		s.admin("service update -q --mount-add src=shop_agentdata,dst=/a,readonly shop_web",
			"service create -q --name viewer --mount src="+s.kept["agent"]+",dst=/d nginx")
		dev.may("muster service update -q --env-add A=2 shop_web")
		dev.mayNot("muster service update -d --mount-rm /a --mount-add src=shop_agentdata,dst=/b shop_web", "muster volume backup --live "+s.kept["agent"])

		s.T().Log("the removal of the setting opens the service's volume, but not the volumes of its earlier tasks")
		s.admin("service rm viewer", "service update -q --cap-drop SYS_ADMIN shop_agent")
		time.Sleep(time.Minute)
		dev.may("muster volume backup --live shop_agentdata")
		dev.mayNot("muster volume backup " + s.kept["agent"])
	})
}

// The name of an anonymous volume is predictable, and a template can produce it.
func TestNameOfAnAnonymousVolumeCannotBeClaimed(t *testing.T) {
	withRestrictedScene(t, func(s *restrictedScene) {
		dev := s.addPerson("dev", "deployer,stack=shop")
		s.admin("volume rm " + s.kept["agent"])
		time.Sleep(time.Minute)
		future := anonymous.Name(s.Serving("shop_agent")[0], "/data/db")
		dev.mayNot("muster volume create --label "+shopLabel+" "+future, mountByCommand("r", future),
			mountByCommand("r", future[:len(future)-1]+"{{.Task.Slot}}"))

		dev.may(strings.Replace(mountByCommand("early", "shop_late{{.Service.Labels.suffix}}"), "--label", "--label suffix=1 --label", 1))
		s.admin("service create -q --name late --cap-add SYS_ADMIN --mount src=shop_late2,dst=/d,volume-label=" + shopLabel + " nginx")
		dev.mayNot("muster service update -d --label-add suffix=2 shop_early")
	})
}

func TestClaimOfAPrivilegedPodStaysRestricted(t *testing.T) {
	withRestrictedScene(t, func(s *restrictedScene) {
		dev := s.addPerson("dev", "deployer,stack=kube")
		const terminate = `kube put{resource:"persistentvolumeclaims" name:"data" content:'{"metadata":{"deletionTimestamp":"2027-01-01T00:00:00Z"}}'}`
		dev.mayNot(terminate, mountByPod("reader", "kube_data"))
		dev.may(`kube delete{resource:"deployments" name:"db"} remove{kind:KIND_SERVICE name:"kube_db"}`)
		time.Sleep(time.Minute)
		dev.mayNot(terminate, mountByPod("reader", "kube_data"), mountByPod("db", "kube_data"), "muster volume backup kube_data",
			`kube remove{kind:KIND_VOLUME name:"kube_data"}`, `kube delete{resource:"namespaces" name:"kube"}`)
		s.admin("volume update --label-rm muster.admin-only kube_data")
		dev.may(mountByPod("reader", "kube_data"), terminate)
	})
}

func TestChoiceOfAVersionNeedsTheRightToUndoIt(t *testing.T) {
	withRestrictedScene(t, func(s *restrictedScene) {
		dev := s.addPerson("dev", "deployer,stack=shop")
		task := s.Serving("shop_edge")[0].GetId()
		dev.mayNot("muster service promote -d shop_edge", "muster service resume -d --ignore-guards shop_edge", "muster service rollback -d shop_edge",
			"muster service restart -d shop_edge", "muster stack restart -d shop edge", "muster service scale -d shop_edge=0",
			"muster service pause --to-zero shop_edge", `StopTask task:"`+task+`"`, `KillContainer container_id:"`+task+`" signal:"KILL"`,
			"POST /containers/"+task+"/kill")
		dev.may("muster service pause shop_edge")
		dev.mayNot("muster service resume -d shop_edge")
		dev.may("muster service scale -d shop_edge=3")

		s.T().Log("the ordinary twin is unaffected")
		dev.may("muster service pause shop_front", "muster service resume -d shop_front", "muster service promote -d shop_front",
			"muster service scale -d shop_front=1", "muster service restart -d shop_front")

		s.T().Log("a restart chooses no version")
		s.admin("service rollback -q shop_edge")
		dev.may("muster service restart -d shop_agent", "muster service pause shop_agent", "muster service resume -d shop_agent",
			"muster service scale -d shop_edge=1", "muster service pause --to-zero shop_edge", "muster service resume -d shop_edge")
	})
}

func TestReleaseOfAStackCannotMoveARestrictedService(t *testing.T) {
	withRestrictedScene(t, func(s *restrictedScene) {
		dev := s.addPerson("dev", "deployer,stack=lab")
		deploy := func(services string) {
			s.RunWithInput("m1", "services: {"+services+"}", "stack deploy -d -c - lab", 0, "")
		}
		const (
			web   = "web: {image: app:1}"
			agent = "agent: {image: app:1, cap_add: [SYS_ADMIN], environment: {V: '1'}, depends_on: [web]}"
		)
		s.Registry.Push("app:1", "first")
		deploy(web)
		deploy(web + "," + agent)
		time.Sleep(time.Minute)
		dev.mayNot("muster stack rollback -d lab")

		s.admin("service update -q --update-canary 0 --update-delay 1h --replicas 2 lab_web")
		s.RunWithInput("m1", "services: {web: {image: app:1, environment: {V: '2'}, deploy: {replicas: 2, update_config: {delay: 1h}}},"+
			strings.Replace(agent, "'1'", "'2'", 1)+"}", "stack deploy -d --on-drift overwrite -c - lab", 0, "")
		if s.Service("lab_agent").GetPrerequisites() == nil {
			s.T().Fatal("the service does not wait")
		}
		dev.mayNot("muster service resume -d --ignore-order lab_agent")
		s.admin("service resume -d --ignore-order lab_agent")
		s.Eventually("the rollout", func() bool { return rollout.IsOver(s.Service("lab_agent").GetUpdate().GetState()) })
	})
}

func TestImageUpdatesDoNotExtendToARestrictedService(t *testing.T) {
	scenario.WithImageScene(t, cluster.Config{Managers: 1}, func(s scenario.ImageScene) {
		s.Run("", "volume create --label muster.admin-only=true vault", 0, "")
		s.Run(`{services: {web: {image: "app:1"}, agent: {image: "app:1", volumes: ["vault:/d"]}}, volumes: {vault: {external: true}}}`, "stack deploy -c - lab", 0, "")
		s.Run("", "service update -q --image-updates apply lab_web", 0, "")
		s.Registry.Push("app:1", "second")
		s.PassCheck()
		s.ExpectImage("lab_agent", s.First)
		s.Run("", "findings", 0, "an admin must give it image updates too")
	})
}
