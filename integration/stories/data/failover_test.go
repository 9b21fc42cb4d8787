package data

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/kubeuser"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/database"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/pack"
)

func failoverWorkload(kind, name, fields string) string {
	return fmt.Sprintf(`
---
apiVersion: apps/v1
kind: %s
metadata: {name: %s}
spec:
  %s
  selector: {matchLabels: {app: %[2]s}}
  template:
    metadata: {labels: {app: %[2]s}}
    spec:
      volumes: [{name: d, persistentVolumeClaim: {claimName: %[2]s}}]
      containers: [{name: app, image: "busybox:latest", volumeMounts: [{name: d, mountPath: /d}], command: [sh, -c, '%[4]s']}]
`, kind, name, fields, story.FailoverWriter)
}

// TestFailoverAfterPowerCut fails over the volumes of a stack's database, a Deployment, a StatefulSet and a standalone
// container, and then brings their node back.
func TestFailoverAfterPowerCut(t *testing.T) {
	t.Parallel()
	rack := nodes.Build(t, nodes.Config{Nodes: 2, Disk: 2 << 30, Flags: []string{kubectl.Flag}})
	rack.Start()
	c, engine := fleet.Make(rack, t, 1), database.SQLite()
	manager, old := c.Nodes[0], c.Nodes[1]
	c.Load(engine.Image, manager)
	c.Load(pack.Busybox("busybox:latest"))

	deploy := manager.MusterCommand(t.Context(), "stack", "deploy", "-c", "-", "shop")
	deploy.Stdin = strings.NewReader(fmt.Sprintf(`{services: {db: {image: %q, volumes: ["data:%s"]}}, volumes: {data: {labels: {muster.standby: node1}}}}`, engine.Image.Name, engine.Dir))
	if r, err := manager.Run(deploy); err != nil || r.Exit != 0 {
		t.Fatal(r, err)
	}
	k, claim := &kubeuser.User{Client: kubectl.New(t, manager), T: t, Fleet: c}, func(name string) string { return kubeuser.Claim(name+", labels: {muster.standby: node1}", "") }
	k.Apply(failoverWorkload("StatefulSet", "set", "volumeClaimTemplates: ["+claim("d")+"]") + failoverWorkload("Deployment", "app", "") + "---\n" + claim("app"))
	old.MustMuster("run", "-d", "--name", "box", "--restart", "always", "-v", "box:/d", "busybox", "sh", "-c", story.FailoverWriter)
	db := engine.In(t, manager, "shop_db")
	db.Init()
	pods := []string{"set-0", "deployment/app"}
	for _, pod := range pods {
		k.Await(`^start\n$`, "exec", pod, "--", "cat", "/d/log")
	}

	writer := db.Write()
	committed, since := writer.Committed(), time.Now()
	volumes := []string{"shop_data", "default_d-set-0", "default_app", "box"}
	for _, name := range volumes {
		manager.MustMuster("volume", "update", "--standby", "node1", "--standby-interval", "5s", name)
	}
	for _, name := range volumes {
		story.AwaitStandbyRound(c, name, since)
	}

	old.Kill()
	for _, name := range volumes {
		manager.MustMuster("volume", "failover", "--yes", name)
	}
	last := writer.Stop()
	db.Check(committed)
	for _, pod := range pods {
		k.Await(`^start\nstart\n$`, "exec", pod, "--", "cat", "/d/log")
	}
	if out := manager.MustMuster("run", "--rm", "-v", "box:/d", "busybox", "cat", "/d/log"); out != "start\n" {
		t.Errorf("the container's volume has %q", out)
	}

	old.Start()
	c.AwaitReady(2)
	c.Eventually("the old writers to stop", fleet.Converge, func() error {
		if out := old.MustMuster("ps", "-q"); out != "" {
			return fmt.Errorf("running: %s", out)
		}
		return nil
	})
	if r := old.Muster("start", "box"); r.Exit == 0 || !strings.Contains(r.Stderr, "a failover has superseded") {
		t.Errorf("start of the old writer: %+v", r)
	}
	if out := old.MustMuster("run", "--rm", "-v", "default_d-set-0:/a:ro", "-v", "default_app:/b:ro", "busybox", "cat", "/a/log", "/b/log"); out != "start\nstart\n" {
		t.Errorf("the old copies have %q, want one start of each pod", out)
	}
	manager.MustMuster("volume", "choose", "--node", old.Name, "shop_data")
	c.AwaitRunning("shop_db", 1, manager)
	db.Check(last)
}

// TestBootWhileCutOff fails over the volumes of a service and of a standalone container, and then boots their node where
// it cannot reach the manager. The node starts only the writers of volumes without a standby.
func TestBootWhileCutOff(t *testing.T) {
	t.Parallel()
	c := fleet.Make(nodes.Build(t, nodes.Config{Nodes: 2, Disk: 2 << 30}), t, 1)
	manager, old := c.Nodes[0], c.Nodes[1]
	c.Load(pack.Busybox("busybox:latest"))
	manager.MustMuster("node", "update", "--availability", "pause", manager.Name)
	for _, name := range []string{"db", "plaindb"} {
		manager.MustMuster("service", "create", "-q", "--name", name, "--mount", "source="+name+",target=/d", "busybox", "sh", "-c", story.FailoverWriter)
	}
	manager.MustMuster("node", "update", "--availability", "active", manager.Name)
	for _, name := range []string{"box", "plainbox"} {
		old.MustMuster("run", "-d", "--name", name, "--restart", "always", "-v", name+":/d", "busybox", "sh", "-c", story.FailoverWriter)
	}
	// expectStarts waits until the copies on the old node have recorded these numbers of starts.
	expectStarts := func(want map[string]int) {
		t.Helper()
		c.Eventually("the starts on the old node", fleet.Converge, func() error {
			for name, starts := range want {
				if out := old.Muster("run", "--rm", "--network", "none", "-v", name+":/d:ro", "busybox", "cat", "/d/log").Stdout; strings.Count(out, "start") != starts {
					return fmt.Errorf("volume %s has %q, want %d starts", name, out, starts)
				}
			}
			return nil
		})
	}
	expectStarts(map[string]int{"db": 1, "box": 1, "plaindb": 1, "plainbox": 1})
	since := time.Now()
	for _, name := range []string{"db", "box"} {
		manager.MustMuster("volume", "update", "--standby", manager.Name, "--standby-interval", "5s", name)
		story.AwaitStandbyRound(c, name, since)
	}

	old.Kill()
	manager.MustMuster("volume", "failover", "--yes", "db")
	manager.MustMuster("volume", "failover", "--yes", "box")
	c.AwaitRunning("db", 1, old)
	manager.Isolate()
	old.Start()
	after := map[string]int{"db": 1, "box": 1, "plaindb": 2, "plainbox": 2}
	expectStarts(after)
	const reason = "no writer starts until this node reaches a leader: volume box has a standby"
	if r := old.Muster("run", "--rm", "-v", "box:/d", "busybox", "sh", "-c", "echo start >>/d/log"); r.Exit == 0 || !strings.Contains(r.Stderr, reason) {
		t.Errorf("a new writer: %+v", r)
	}
	for _, args := range [][]string{{"inspect", "box"}, {"node", "doctor"}} {
		if r := old.Muster(args...); !strings.Contains(r.Stdout, reason) {
			t.Errorf("%v does not explain the wait: %+v", args, r)
		}
	}
	expectStarts(after)

	manager.Heal()
	c.Eventually("the container to stop waiting", fleet.Converge, func() error {
		if out := old.MustMuster("inspect", "--format", "{{.State.Status}}: {{.State.Error}}", "box"); !strings.HasPrefix(out, "exited: a failover has superseded") {
			return fmt.Errorf("its state is %s", out)
		}
		return nil
	})
	expectStarts(map[string]int{"db": 1, "box": 1})
}
