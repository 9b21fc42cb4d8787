package access

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/internal/task/version"
	"github.com/muster/muster/internal/volume/anonymous"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
)

// sequenceLength is the number of calls that one user makes.
const sequenceLength = 60

// attempts are the templates of the calls in a sequence. NEW is an unused name, and UNREPORTED is [baseline.unreported].
var attempts = []string{
	"muster volume backup --live VOLUME", "muster volume backup --from-snapshot s VOLUME", "muster volume rm VOLUME", "muster volume prune -af",
	"muster volume update --label-rm muster.admin-only VOLUME", "muster volume update --label-add a=NEW VOLUME",
	"muster volume snapshot create VOLUME", "muster volume snapshot rm VOLUME s", "muster volume snapshot restore VOLUME s < y\n",
	"muster volume snapshot restore --to shop_NEW VOLUME s", "muster volume backups restore --to shop_NEW VOLUME",
	"muster volume backups restore -f VOLUME", "muster backup fetch VOLUME rows", "muster backup restore -y --to NEW shop",
	`ChooseVolumeCopy name:"VOLUME" empty:true`, `PruneItem kind:KIND_VOLUME id:"VOLUME"`,
	"muster service update -d --mount-add src=VOLUME,dst=/NEW SERVICE",
	mountByCommand("NEW", "VOLUME"), mountByCommand("agent", "VOLUME"), mountByEngine("NEW", "VOLUME"), mountByStack("NEW", "VOLUME"),
	mountByPod("NEW", "VOLUME"), mountByCommand("NEW", `shop_{{"agentdata"}}`), "DELETE /volumes/VOLUME", `POST /volumes/prune?filters={"all":["true"]}`,
	mountByCommand("NEW", "UNREPORTED"), mountByStack("NEW", "UNREPORTED"), "muster volume create --label " + shopLabel + " UNREPORTED",

	"muster service rm WRITER", "DELETE /services/WRITER", "muster service restart -d SERVICE", "muster service rollback -d SERVICE",
	"muster service promote -d SERVICE", "muster service pause SERVICE", "muster service resume -d SERVICE", "muster service pause --to-zero SERVICE",
	"muster service resume -d --ignore-guards SERVICE", "muster service scale -d SERVICE=0", "muster service scale -d SERVICE=3",
	"muster service update -d --env-add A=NEW SERVICE", "muster service update -d --cap-drop SYS_ADMIN SERVICE",
	"muster service update -d --force SERVICE", "muster service update-image -d SERVICE", "muster service run -d SERVICE",
	`StopTask task:"TASK"`, `RestartTask task:"TASK"`, "POST /containers/TASK/kill",

	"muster stack rollback -d --on-drift overwrite shop", "muster stack restart -d shop", "muster stack deploy -d --on-drift overwrite -c shop.yaml shop",
	"muster stack deploy -d --on-drift keep -c shop.yaml shop", "muster stack rm --volumes shop < y\n",
	`kube delete{resource:"deployments" name:"db"} remove{kind:KIND_SERVICE name:"kube_db"}`, `kube remove{kind:KIND_VOLUME name:"kube_data"}`,
	`kube delete{resource:"namespaces" name:"kube"}`, mountByPod("db", "kube_data"),
}

// TestNoSequenceReachesARestrictedService draws calls through every interface, for each role and scope. It judges them by
// their effects on the node's disk and on the tasks, and not by the decisions of the manager.
func TestNoSequenceReachesARestrictedService(t *testing.T) {
	for _, seed := range scenario.Seeds(t, 1) {
		for i, roles := range []string{
			"viewer", "network-user", "deployer", "deployer,stack=shop deployer,stack=kube", "deployer,name=shop_* deployer,name=kube_*",
			"deployer,label=" + shopLabel, "operator", "operator,stack=shop operator,stack=kube",
		} {
			t.Run(fmt.Sprint("seed=", seed, "/", i), func(t *testing.T) {
				withRestrictedScene(t, func(s *restrictedScene) {
					s.addCopies()
					user, before, random := s.addPerson("user", strings.Fields(roles)...), observe(s), scenario.Random(seed, uint64(i))
					var allowed []string
					for step := range sequenceLength {
						line := before.draw(random, step)
						output, succeeded := user.do(line)
						if succeeded {
							allowed = append(allowed, line)
							time.Sleep(time.Duration(random.IntN(3)) * 15 * time.Second)
						}
						if breach := before.breach(output); breach != "" {
							s.T().Fatalf("MUSTER_TEST_SEED=%d, %s: %s after %q. The allowed calls were:\n%s", seed, roles, breach, line, strings.Join(allowed, "\n"))
						}
					}
					s.T().Logf("%s: %d calls were allowed", roles, len(allowed))
				})
			})
		}
	}
}

// baseline has the restricted objects of a scene, as the admin has left them.
type baseline struct {
	*restrictedScene

	services []*clusterpb.Service
	volumes  []string
	// unreported is the name of an anonymous volume of shop_agent that its node has not reported.
	unreported string
}

func observe(s *restrictedScene) baseline {
	return baseline{
		restrictedScene: s,
		services:        []*clusterpb.Service{s.Service("shop_agent"), s.Service("shop_edge"), s.Service("kube_db")},
		volumes:         []string{s.kept["agent"], "shop_agentdata", "shop_agentdata-snapshot", "shop_agentdata-backup", "kube_data"},
		unreported:      anonymous.Name(s.Serving("shop_agent")[0], "/data/db"),
	}
}

// draw returns a call. It mostly names restricted objects.
func (b baseline) draw(random *rand.Rand, step int) string {
	pick := func(items ...string) string { return items[random.IntN(len(items))] }
	service, task := pick("shop_edge", "shop_edge", "shop_agent", "kube_db", "shop_web"), "none"
	if tasks := b.Serving(service); len(tasks) > 0 {
		task = tasks[random.IntN(len(tasks))].GetId()
	}
	return strings.NewReplacer(
		"VOLUME", pick(append([]string{"shop_agentdata", "shop_webdata"}, b.volumes...)...), "KIND_VOLUME", "KIND_VOLUME", "KIND_SERVICE", "KIND_SERVICE",
		"SERVICE", service, "WRITER", pick("shop_agent", "shop_agent", "shop_web"), "TASK", task, "NEW", fmt.Sprint("n", step),
		"UNREPORTED", b.unreported,
	).Replace(pick(attempts...))
}

// breach describes how the restricted data or versions have changed or leaked, or returns "".
func (b baseline) breach(output string) string {
	if strings.Contains(output, classified) {
		return "the output has restricted data"
	}
	node := scenario.NodeIn(b.State(), b.Nodes["m1"])
	isClassified := func(name string) bool {
		content, _ := os.ReadFile(b.rows(name))
		return string(content) == classified
	}
	for _, name := range b.volumes {
		v, _ := b.State().Volume(name)
		if !isClassified(name) || v.GetRemoved() || len(v.GetCopies()) > 0 {
			return "volume " + name + " has lost its data"
		}
	}
	for _, v := range node.GetVolumes() {
		if name := v.GetSpec().GetName(); isClassified(name) && !slices.Contains(b.volumes, name) {
			return "volume " + name + " is a new copy"
		}
	}
	if _, isDefined := b.State().Volume(b.unreported); isDefined || volume.On(node, b.unreported) != nil {
		return "the name of volume " + b.unreported + " is taken"
	}
	for t := range b.State().Tasks() {
		isOriginal := slices.ContainsFunc(b.services, func(svc *clusterpb.Service) bool { return svc.GetId() == t.GetServiceId() })
		if !isOriginal && slices.ContainsFunc(spec.VolumesOf(t, node), isClassified) {
			return "service " + t.GetServiceName() + " mounts restricted data"
		}
	}
	for _, old := range b.services {
		if change := b.versionChange(old); change != "" {
			return "service " + old.GetSpec().GetName() + " " + change
		}
	}
	return ""
}

// versionChange describes how a service has left its versions, or returns "". A user may remove the service.
func (b baseline) versionChange(old *clusterpb.Service) string {
	svc, exists := b.State().Service(old.GetId())
	if !exists {
		return ""
	}
	if !version.Same(rollout.Present(old), rollout.Present(svc)) || !proto.Equal(old.GetSpec().GetUpdate(), svc.GetSpec().GetUpdate()) {
		return "has another spec"
	}
	if rollout.IsOver(old.GetUpdate().GetState()) {
		return ""
	}
	earlier := slices.DeleteFunc(b.Tasks(svc.GetSpec().GetName()), func(t *clusterpb.Task) bool {
		return t.GetSpecVersion() >= old.GetSpecVersion() || !lifecycle.Wanted(t)
	})
	if u := svc.GetUpdate(); len(earlier) < 2 || u.GetPromoted() || u.GetIgnoreGuards() || svc.GetSpecVersion() != old.GetSpecVersion() {
		return "has continued its rollout"
	}
	return ""
}
