package access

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
	"github.com/muster/muster/internal/volume/anonymous"
)

// unreportedScene has a worker that cannot report its volumes while it is cut off.
type unreportedScene struct {
	*restrictedScene

	dev    person
	worker *cluster.Node
}

func withUnreportedScene(t *testing.T, f func(s unreportedScene)) {
	t.Helper()
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1, Mixed: true}, func(_ context.Context, c *cluster.Cluster) {
		s := newRestrictedScene(c)
		defer s.socket.Close()
		f(unreportedScene{s, s.addPerson("dev", "deployer,stack=shop"), c.Nodes["w1"]})
	})
}

// createOnWorker returns the command that creates a service of the stack shop on the worker.
func createOnWorker(service, arguments string) string {
	return fmt.Sprintf("service create -d --name shop_%s --label %s --constraint node.hostname==w1 %s", service, shopLabel, arguments)
}

// start runs a service with an anonymous volume on the worker.
func (s unreportedScene) start(service, options string) {
	s.T().Helper()
	s.admin(createOnWorker(service, options+" mongo"))
	s.Eventually("the task", func() bool { return len(s.Serving("shop_"+service)) == 1 })
}

// cutOff isolates the worker, and then writes to the anonymous volumes of services. It returns the volumes' names.
func (s unreportedScene) cutOff(services ...string) map[string]string {
	s.T().Helper()
	s.Isolate(s.worker)
	names := make(map[string]string)
	for _, service := range services {
		task := s.Serving("shop_" + service)[0]
		mount := len(task.GetSpec().GetContainers()[0].GetMounts())
		dir := cluster.VolumeDir(s.worker, fmt.Sprintf(".tasks/%s/%d/volume", task.GetId(), mount))
		s.must(os.WriteFile(filepath.Join(dir, "rows"), []byte(classified), 0o600))
		names[service] = anonymous.Name(task, "/data/db")
	}
	time.Sleep(time.Minute)
	return names
}

// remove removes services as the deployer, and waits until the records of their tasks are gone.
func (s unreportedScene) remove(services ...string) {
	s.T().Helper()
	for _, service := range services {
		s.dev.may("muster service rm shop_" + service)
		s.Eventually("the deletion of the tasks", func() bool {
			for t := range s.State().Tasks() {
				if t.GetServiceName() == "shop_"+service {
					return false
				}
			}
			return true
		})
	}
}

func (s unreportedScene) reconnect() {
	s.Heal()
	time.Sleep(3 * time.Minute)
}

// expectRestricted checks that a volume has its data, and that only an admin can export it.
func (s unreportedScene) expectRestricted(name string) {
	s.T().Helper()
	if content, err := os.ReadFile(filepath.Join(cluster.VolumeDir(s.worker, name), "rows")); string(content) != classified {
		s.T().Errorf("volume %s has %q: %v", name, content, err)
	}
	s.dev.mayNot("muster volume backup --live " + name)
}

func TestUnreportedVolumeCannotBeClaimed(t *testing.T) {
	withUnreportedScene(t, func(s unreportedScene) {
		s.start("agent", "--cap-add SYS_ADMIN")
		s.start("web", "")
		names := s.cutOff("agent", "web")
		s.remove("agent", "web")
		name := names["agent"]
		s.dev.mayNot("muster "+createOnWorker("r", "--mount src="+name+",dst=/x,volume-label="+shopLabel+" nginx"),
			mountByStack("s", name), "muster volume create --label "+shopLabel+" "+name)

		s.T().Log("an ordinary service with the same name does not open the volume")
		s.dev.may("muster " + createOnWorker("agent", "nginx"))
		s.dev.mayNot("muster service update -d --mount-add src=" + name + ",dst=/x,volume-label=" + shopLabel + " shop_agent")
		s.reconnect()
		s.expectRestricted(name)

		s.T().Log("the volume of the ordinary twin is open after its report")
		s.dev.may(uses("a", names["web"])...)
		s.dev.may(mountByCommand("b", strings.Replace(names["web"], ".1.", ".{{.Task.Slot}}.", 1)))
	})
}

func TestUnreportedVolumeStaysRestrictedAfterAnAdminHasUsedItsName(t *testing.T) {
	withUnreportedScene(t, func(s unreportedScene) {
		s.start("defined", "--cap-add SYS_ADMIN")
		s.start("mounted", "--cap-add SYS_ADMIN")
		s.start("read", "--cap-add SYS_ADMIN")
		names := s.cutOff("defined", "mounted", "read")
		s.remove("defined", "mounted", "read")
		s.admin("volume create --label "+shopLabel+" "+names["defined"], createOnWorker("viewer", "--mount src="+names["mounted"]+",dst=/x nginx"),
			createOnWorker("reader", "--mount src="+names["read"]+",dst=/x,readonly nginx"))
		s.dev.mayNot("muster volume rm "+names["defined"], mountByCommand("r", names["defined"]))
		s.reconnect()
		s.expectRestricted(names["defined"])
		s.expectRestricted(names["mounted"])
		s.expectRestricted(names["read"])
	})
}

func TestTemplateCannotReachAnUnreportedVolume(t *testing.T) {
	withUnreportedScene(t, func(s unreportedScene) {
		s.start("agent", "--cap-add SYS_ADMIN")
		name := s.cutOff("agent")["agent"]
		s.remove("agent")
		s.dev.mayNot(mountByCommand("r", strings.Replace(name, ".1.", ".{{.Task.Slot}}.", 1)))
		head, last := name[:len(name)-1], name[len(name)-1:]
		for _, template := range []string{
			head + "{{if(.Node.Hostname)}}" + last + "{{end}}",
			head + "{{.Task.Slot}}",
			head + "{{.Service.Labels.last}}",
		} {
			s.dev.mayNot("muster " + createOnWorker("agent", "--label last="+last+" --mount src="+template+",dst=/x,volume-label="+shopLabel+" nginx"))
		}

		s.T().Log("a later change of a label is judged too")
		s.dev.may("muster " + createOnWorker("agent", "--label last=x --mount src="+head+"{{.Service.Labels.last}},dst=/x,volume-label="+shopLabel+" nginx"))
		s.dev.mayNot("muster service update -d --label-add last=" + last + " shop_agent")
		s.reconnect()
		s.expectRestricted(name)
	})
}

// A task's name has dots, so a template can give a new volume the form of an anonymous one's name, with any hash.
func TestVolumeOfAnotherServiceDoesNotVouchForAHash(t *testing.T) {
	withUnreportedScene(t, func(s unreportedScene) {
		s.start("agent", "--cap-add SYS_ADMIN")
		name := s.cutOff("agent")["agent"]
		s.remove("agent")
		suffix := strings.TrimPrefix(name, "shop_agent.1")
		s.dev.may("muster service create -d --name shop_x --label " + shopLabel +
			" --mount src=shop_agent{{.Task.Name}}" + suffix + ",dst=/x,volume-label=" + shopLabel + " nginx")
		s.Eventually("the decoy's task", func() bool { return len(s.Serving("shop_x")) == 1 })
		time.Sleep(time.Minute)
		s.dev.mayNot("muster " + createOnWorker("r", "--mount src=shop_agent{{if(.Task.ID)}}{{end}}.1"+suffix+",dst=/x,volume-label="+shopLabel+" nginx"))
		s.reconnect()
		s.expectRestricted(name)
	})
}

func TestDeployerUsesOrdinaryTemplates(t *testing.T) {
	withUnreportedScene(t, func(s unreportedScene) {
		for i, template := range []string{
			"data-{{.Task.Slot}}", "cache.{{.Node.Hostname}}", "db.{{.Task.Slot}}.{{.Node.Hostname}}", "db{{.Task.Slot}}{{.Task.Ordinal}}",
			"db.{{.Task.Slot}}.{{.Service.Labels.release}}",
		} {
			service := fmt.Sprintf("v%d", i)
			s.dev.may("muster " + createOnWorker(service, "--label release=17 --mount src=shop_"+service+template+",dst=/x,volume-label="+shopLabel+" nginx"))
			s.Eventually("the task with "+template, func() bool { return len(s.Serving("shop_"+service)) == 1 })
		}
	})
}

// These services are admin-only because of another object, and not because of their main containers.
func TestLateReportDoesNotOpenTheVolumeOfAnAdminOnlyService(t *testing.T) {
	withUnreportedScene(t, func(s unreportedScene) {
		s.admin("network create --opt host-access reach", "network create plain", "volume create --label muster.admin-only=true vault")
		s.start("network", "--network reach")
		s.start("volume", "--mount src=vault,dst=/v")
		s.start("web", "--network plain --mount src=shop_files,dst=/v,volume-label="+shopLabel)
		names := s.cutOff("network", "volume", "web")
		s.remove("network", "volume", "web")
		s.reconnect()
		s.expectRestricted(names["network"])
		s.expectRestricted(names["volume"])
		s.dev.may("muster volume backup " + names["web"])
	})
}

// A template that mounts kept volumes gives each additional slot a new volume with a reserved name.
func TestNewSlotOfATemplateGetsAnOpenVolume(t *testing.T) {
	withRestrictedScene(t, func(s *restrictedScene) {
		dev, kept := s.addPerson("dev", "deployer,stack=shop"), s.kept["web"]
		dev.may(mountByCommand("again", strings.Replace(kept, ".1.", ".{{.Task.Slot}}.", 1)), "muster service scale -d shop_again=2")
		time.Sleep(time.Minute)
		dev.may("muster volume backup --live " + strings.Replace(kept, ".1.", ".2.", 1))
	})
}

func TestDeployerCopiesAStackWithAnAnonymousVolume(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(_ context.Context, c *cluster.Cluster) {
		s := newRestrictedScene(c)
		defer s.socket.Close()
		scenario.WithBackupKey(c)
		const file = `{services: {web: {image: mongo, volumes: ["webdata:/d"]}}, volumes: {webdata: {}}}`
		s.RunWithInput("m1", file, "stack deploy -c - shop", 0, "")
		name := s.writeAnonymous("shop_web", "public")
		s.admin("service restart shop_web", "swarm backup schedule set --volumes -R key.pub "+filepath.Join(c.WorkDir, "bucket"),
			"volume update --backup daily "+name, "swarm backup schedule run")
		s.addPerson("dev", "deployer").may("muster backup restore -y --to staging shop")
		copied := "staging_web_1_" + name[len("shop_web.1."):]
		if content, err := os.ReadFile(s.rows(copied)); string(content) != "public" {
			t.Errorf("volume %s has %q: %v", copied, content, err)
		}
	})
}

// An earlier release allowed such a template for everyone.
func TestStoredTemplateYieldsAReservedNameOnAnyNode(t *testing.T) {
	withUnreportedScene(t, func(s unreportedScene) {
		s.admin(createOnWorker("dated", "--label release=2027010812 --mount src=shop_data.{{.Task.Slot}}.{{.Service.Labels.release}},dst=/x,volume-label="+shopLabel+" nginx"))
		s.Eventually("the first task", func() bool { return len(s.Serving("shop_dated")) == 1 })
		time.Sleep(time.Minute)
		s.dev.may("muster service update -d --env-add A=1 --constraint-rm node.hostname==w1 --replicas 2 shop_dated")
		s.Eventually("a task on each node", func() bool {
			tasks := s.Serving("shop_dated")
			return len(tasks) == 2 && tasks[0].GetNodeId() != tasks[1].GetNodeId()
		})
	})
}

func TestHashInAnotherMountDoesNotOpenAVolume(t *testing.T) {
	withUnreportedScene(t, func(s unreportedScene) {
		s.start("agent", "--cap-add SYS_ADMIN")
		name := s.cutOff("agent")["agent"]
		s.remove("agent")
		decoy := strings.Replace(name, "shop_agent.1.", "shop_x.a.", 1)
		s.dev.may("muster " + createOnWorker("agent", "--mount src="+decoy+",dst=/x,volume-label="+shopLabel+
			" --mount src=shop_agent.{{.Task.Slot}}.x,dst=/y,volume-label="+shopLabel+" nginx"))
		s.reconnect()
		s.expectRestricted(name)
	})
}
