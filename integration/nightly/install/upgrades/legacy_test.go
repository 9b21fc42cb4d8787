package upgrades

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
	"github.com/muster/muster/integration/releases"
)

// legacyCluster is a cluster that was created by release c45c217.
type legacyCluster struct {
	*nodes.Rack
	t *testing.T
	// binary is the old release's binary, and image is a busybox archive.
	binary, image string
}

// legacyServer prints its variable V and serves it over HTTP.
const legacyServer = `echo "serving $V"; echo "$V" >/tmp/index.html; exec httpd -f -p 80 -h /tmp`

func startLegacyCluster(t *testing.T, managers, workers int) *legacyCluster {
	t.Helper()
	needs.Runtime(t, "muster")
	c := &legacyCluster{t: t, binary: releases.Binary(t, "c45c217")}
	var err error
	if c.image, err = pack.Debian(t.Context(), pack.DefaultCache(), pack.Busybox("busybox:latest")); err != nil {
		t.Fatal(err)
	}
	c.Rack = nodes.Build(t, nodes.Config{Nodes: managers + workers})
	c.Install(c.binary, c.Nodes...)
	c.Start()
	first := c.Nodes[0]
	// The long heartbeat period keeps nodes that are upgraded late from being declared down.
	c.old(first, "swarm", "init", "--advertise-addr", first.Addr.String(), "--task-history-limit", "7", "--dispatcher-heartbeat", "15s")
	for i, n := range c.Nodes[1:] {
		role := "worker"
		if i+1 < managers {
			role = "manager"
		}
		c.old(n, "swarm", "join", "--token", c.old(first, "swarm", "join-token", "-q", role), "--advertise-addr", n.Addr.String(), first.Addr.String())
	}
	c.old(first, "image", "load", "-i", c.image)
	return c
}

func (c *legacyCluster) tryOld(n *nodes.Node, args ...string) nodes.Result {
	c.t.Helper()
	cmd := n.Command(c.t.Context(), c.binary, args...)
	cmd.Env = append(os.Environ(), "MUSTER_HOST=unix://"+n.Socket())
	r, err := n.Run(cmd)
	if err != nil {
		c.t.Fatal(err)
	}
	return r
}

// old runs the old release's client and returns its output.
func (c *legacyCluster) old(n *nodes.Node, args ...string) string {
	c.t.Helper()
	r := c.tryOld(n, args...)
	if r.Exit != 0 {
		c.t.Fatalf("the old client on %s: %s: %+v", n.Name, strings.Join(args, " "), r)
	}
	return strings.TrimSpace(r.Stdout)
}

func (c *legacyCluster) create(name string, flags ...string) {
	c.t.Helper()
	c.old(c.Nodes[0], slices.Concat(
		[]string{"service", "create", "-q", "--name", name, "--update-monitor", "0s", "--rollback-monitor", "0s", "--stop-signal", "KILL"},
		flags, []string{"busybox", "sh", "-c", legacyServer})...)
}

// view is the part of the old client's output that an upgrade must not change.
func (c *legacyCluster) view() map[string]string {
	c.t.Helper()
	view := make(map[string]string)
	for _, line := range []string{
		"service ls", "service inspect web", "service history --format {{.Number}}{{.Outcome}} web",
		"service ps --no-trunc --format {{.ID}}{{.Name}}{{.Node}}{{.DesiredState}} web",
		"node ls --format {{.ID}}{{.Hostname}}{{.Availability}}", "image ls --format {{.Repository}}{{.ID}}{{.CreatedAt}}{{.Containers}}",
		"swarm join-token -q worker", "swarm join-token -q manager", "service logs --raw web",
	} {
		view[line] = strings.Join(slices.Sorted(strings.SplitSeq(c.old(c.Nodes[0], strings.Fields(line)...), "\n")), "\n")
	}
	return view
}

// awaitServing waits until every node responds with want on the published port.
func (c *legacyCluster) awaitServing(want string) {
	c.t.Helper()
	c.Eventually("every node to serve "+want, fleet.Converge, func() error {
		for _, n := range slices.Concat(c.Nodes, c.Nodes) {
			if got, err := c.Clients[0].Get(fmt.Sprintf("http://%s:8111/", n.Addr)); err != nil || got != want {
				return fmt.Errorf("%s: %q: %w", n.Name, got, err)
			}
		}
		return nil
	})
}

// processes returns the PIDs of all processes whose command line contains text.
func (c *legacyCluster) processes(text string) (pids []int) {
	c.t.Helper()
	for _, n := range c.Nodes {
		all, err := n.Processes()
		if err != nil {
			c.t.Fatal(err)
		}
		for _, p := range all {
			if strings.Contains(p.String(), text) {
				pids = append(pids, p.PID)
			}
		}
	}
	slices.Sort(pids)
	return pids
}

func TestUpgradeFromTheFirstRelease(t *testing.T) {
	t.Parallel()
	c := startLegacyCluster(t, 3, 1)
	first, late, worker := c.Nodes[0], c.Nodes[2], c.Nodes[3]
	c.create("web", "--replicas", "4", "-p", "8111:80", "-e", "V={{one}}", "--update-parallelism", "0", "--rollback-parallelism", "0",
		"--health-cmd", "true", "--health-interval", "2s", "--health-start-interval", "500ms", "--health-start-period", "10s")
	c.old(first, "service", "update", "-q", "--env-add", "V=two", "web")
	c.awaitServing("two")
	before, containers, loggers := c.view(), c.processes("httpd -f"), c.processes(" logger ")

	// A killed daemon leaves its containerd running. One manager and the worker are upgraded late.
	first.KillDaemon()
	c.Nodes[1].Stop()
	c.Install(filepath.Join(needs.Runtime(t, "muster"), "muster"), c.Nodes...)
	if out := nodes.FailedStart(worker); !strings.Contains(out, "in use by a daemon of release c45c217") {
		t.Errorf("a second daemon printed %q", out)
	}
	first.Start()
	c.Nodes[1].Start()
	first.MustMuster("config", "create", "mixed", filepath.Join(checkout.Dir(), "RELEASES"))
	if log := first.LogTail(1000) + c.Nodes[1].LogTail(1000); !strings.Contains(log, "the node runs release c45c217") {
		t.Error("the upgraded managers did not reject the old one")
	}
	for _, n := range []*nodes.Node{late, worker} {
		n.Stop()
		n.Start()
	}
	c.Eventually("the old client to print the same as before", 30*time.Second, func() error {
		if out := first.MustMuster("node", "ls"); strings.Count(out, " Ready ") != 4 || strings.Contains(out, "Unreachable") {
			return fmt.Errorf("the nodes are:\n%s", out)
		}
		for line, got := range c.view() {
			if got != before[line] {
				return fmt.Errorf("%s:\n%s\nwant:\n%s", line, got, before[line])
			}
		}
		return nil
	})
	c.awaitServing("two")
	if now := c.processes("httpd -f"); !slices.Equal(now, containers) {
		t.Errorf("container processes changed from %v to %v", containers, now)
	}
	if now := c.processes(" logger "); len(now) != 4 || slices.ContainsFunc(now, func(pid int) bool { return slices.Contains(loggers, pid) }) {
		t.Errorf("logger processes were %v and are now %v, want 4 new ones", loggers, now)
	}
	if got := first.MustMuster("exec", "web.1", "cat", "/tmp/index.html"); got != "two\n" {
		t.Errorf("exec in an adopted container printed %q", got)
	}

	c.old(late, "service", "rollback", "-q", "web")
	c.awaitServing("{{one}}")
	useLegacyClient(c)

	c.old(first, "service", "rm", "web", "api")
	c.Eventually("the containers to be removed", fleet.Converge, func() error {
		if left := slices.Concat(c.processes("httpd -f"), c.processes("containerd-shim")); len(left) > 0 {
			return fmt.Errorf("processes %v remain", left)
		}
		return nil
	})
	worker.Stop()
	c.Install(c.binary, worker)
	if out := nodes.FailedStart(worker); !strings.Contains(out, "daemon.lock") {
		t.Errorf("the old daemon printed %q on a migrated directory", out)
	}
}

// useLegacyClient runs the remaining commands of the old client against current daemons.
func useLegacyClient(c *legacyCluster) {
	t, first := c.t, c.Nodes[0]
	t.Helper()
	c.create("api", "-e", "V=a")
	first.MustMuster("service", "update", "-q", "--mount-add", "type=tmpfs,dst=/hidden", "api")
	for _, line := range []string{
		"service update -q --env-add V=b api", "service update --plan --force api", "service scale -d api=2", "service restart -q api",
		"node update --label-add a=b node2", "node inspect node2", "node ps node2", "swarm update --task-history-limit 3", "info", "version",
		"--host tcp://" + c.Nodes[1].Addr.String() + ":2377 --identity " + first.StateDir() + "/identity service scale -q api=1",
	} {
		c.old(first, strings.Fields(line)...)
	}
	if out := first.MustMuster("service", "inspect", "api"); !strings.Contains(out, "/hidden") || !strings.Contains(out, "V=b") {
		t.Errorf("a setting is missing after updates by the old client:\n%s", out)
	}
	if out := c.old(first, "service", "logs", "--tail", "1", "api"); !strings.Contains(out, "serving b") {
		t.Errorf("service logs printed %q", out)
	}
	if token := c.old(first, "swarm", "join-token", "-q", "worker"); token == c.old(first, "swarm", "join-token", "-q", "--rotate", "worker") {
		t.Error("--rotate did not change the token")
	}
	if out := c.old(c.Nodes[3], "image", "load", "-i", c.image); !strings.Contains(out, "busybox") {
		t.Errorf("image load printed %q", out)
	}
	story.FailsWith(t, c.tryOld(first, "--host", "tcp://"+first.Addr.String()+":2377", "--identity", c.Nodes[3].StateDir()+"/identity", "service", "rm", "api"), "not for worker")
}

// TestWriteFirstReleaseGolden writes the golden state directories that daemon/internal/legacy opens.
func TestWriteFirstReleaseGolden(t *testing.T) {
	if os.Getenv("MUSTER_WRITE_GOLDEN") != "c45c217" {
		t.Skip("set MUSTER_WRITE_GOLDEN=c45c217 to replace the golden files")
	}
	c := startLegacyCluster(t, 1, 2)
	manager, worker := c.Nodes[0], c.Nodes[1]
	c.old(c.Nodes[2], "swarm", "leave")
	c.old(manager, "node", "update", "--label-add", "zone=a", worker.Name)
	c.create("web", strings.Fields(`--replicas 2 -p 8111:80 -p 53/udp -e V={{one}} --label team=a --container-label c=d --hostname www
		--host db:10.1.1.1 --dns 10.1.1.2 --sysctl net.core.somaxconn=512 --ulimit nofile=512:1024 --cap-drop NET_RAW --workdir /tmp
		--limit-memory 64m --reserve-cpu 0.01 --restart-max-attempts 9 --constraint node.platform.os==linux
		--health-tcp 80 --health-interval 1s --health-start-interval 1s --drain-timeout 1s`)...)
	c.old(manager, "service", "update", "-q", "--env-add", "V=two", "web")
	c.old(manager, "service", "restart", "-q", "web")
	c.create("host", "-p", "mode=host,target=80,published=8112", "-e", "V=host")
	c.old(manager, "service", "create", "-d", "--name", "pending", "--constraint", "node.labels.zone==b", "busybox")
	c.old(manager, "service", "create", "-d", "--name", "failed", "--restart-condition", "none", "busybox", "false")
	c.Eventually("a task to fail", fleet.Converge, func() error {
		if out := c.old(manager, "service", "ps", "failed"); !strings.Contains(out, "Failed") {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
	printed := map[string]string{
		"nodes":    c.old(manager, "node", "ls", "--format", "{{.ID}} {{.Hostname}}"),
		"services": c.old(manager, "service", "inspect", "--format", "{{.ID}} {{.Spec.Name}} {{.Version.Index}} {{.Spec.TaskTemplate.ContainerSpec.Image}}", "web", "host", "pending", "failed"),
		"tasks":    c.old(manager, "service", "ps", "--no-trunc", "--format", "{{.ID}} {{.DesiredState}}", "web", "host", "pending", "failed"),
		"tokens":   c.old(manager, "swarm", "join-token", "-q", "worker") + "\n" + c.old(manager, "swarm", "join-token", "-q", "manager"),
	}
	worker.Stop()
	manager.Stop()
	dir := filepath.Join(checkout.Dir(), "integration/releases/testdata/c45c217a")
	for role, n := range map[string]*nodes.Node{"manager": manager, "worker": worker} {
		story.MustRunAtRepoRoot(t, `mkdir -p "$1"; tar -czf "$1/$2.tar.gz" -C "$3" --exclude=containerd --exclude=tasks .`, dir, role, n.StateDir())
	}
	for _, name := range slices.Sorted(maps.Keys(printed)) {
		if err := os.WriteFile(filepath.Join(dir, name+".txt"), []byte(printed[name]+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
