package services

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestPod runs an init container, a sidecar and a main container that share a directory and the
// network. Each has its own secrets, limits and logs. The daemon and containerd are killed while the
// pod starts, runs and stops. The readiness check closes and opens the pod's port.
func TestPod(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 1, 1)
	n := c.Nodes[0]
	c.Load(pack.Busybox("busybox:latest"))
	bare := n.Inventory()

	// The containers wait for files that the test writes here.
	control := filepath.Join(n.Dir, "control")
	put := func(name, content string) {
		t.Helper()
		if err := errors.Join(os.MkdirAll(control, 0o755), os.WriteFile(filepath.Join(control, name), []byte(content), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	shows := func(want string, args ...string) {
		t.Helper()
		c.Eventually(fmt.Sprintf("%v to show %q", args, want), fleet.Converge, func() error {
			if r := n.Muster(args...); strings.TrimSpace(r.Stdout) != want {
				return errors.New(r.Stdout + r.Stderr + n.Muster("service", "ps", "--no-trunc", "web").Stdout)
			}
			return nil
		})
	}
	containers := func(want string) { t.Helper(); shows(want, "service", "ps", "--format", "{{.Containers}}", "web") }
	logs := func(of, want string) { t.Helper(); shows(want, "service", "logs", "--raw", "--container", of, "web") }
	expectResponse := func(want bool) {
		t.Helper()
		c.Eventually(fmt.Sprintf("the port to respond: %t", want), fleet.Converge, func() error {
			if page, err := c.Clients[0].Get(fmt.Sprintf("http://%s:8080/", n.Addr)); (err == nil) != want {
				return errors.Join(fmt.Errorf("got %q", page), err)
			}
			return nil
		})
	}
	crash := func() { n.KillDaemon(); n.KillContainerd(); n.Start() }

	put("key", "sesame\n")
	put("setup", `cat /run/secrets/key >> /work/index.html; echo $(id -u) $TASK; until [ -e /control/go ]; do sleep 0.1; done`)
	put("server", `cat /sys/fs/cgroup/pids.max /sys/fs/cgroup/pids/pids.max 2>/dev/null; hostname; httpd -p 80 -h /srv
trap 'echo stopping; until [ -e /control/quit ]; do sleep 0.1; done; exit 0' TERM; while sleep 0.1; do :; done`)
	put("main", `wget -qO- http://127.0.0.1/; ls /run/secrets 2>/dev/null; hostname; until [ -e /control/end ]; do sleep 0.1; done`)
	put("ready", "yes")
	n.MustMuster("secret", "create", "key", filepath.Join(control, "key"))
	bind := "type=bind,source=" + control + ",target=/control"
	both := `image=busybox:latest,"mount=` + bind + `",`
	n.MustMuster("service", "create", "-d", "--name", "web", "-p", "8080:80", "--restart-condition", "none", "--mount", bind,
		"--init-container", both+`name=setup,args=sh /control/setup,user=1000,secret=key,env=TASK={{.Task.ID}},"mount=type=pod,source=www,target=/work"`,
		"--sidecar", both+`name=server,args=sh /control/server,limit-pids=77,stop-grace-period=5m,"mount=type=pod,source=www,target=/srv,ro",`+
			"health-tcp=80,health-start-period=5m,health-start-interval=100ms",
		"--readiness-cmd", "test -s /control/ready", "--readiness-interval", "300ms", "--readiness-retries", "1",
		"busybox:latest", "sh", "/control/main")

	containers("setup: running, server: waiting, main: waiting")
	crash()
	containers("setup: running, server: waiting, main: waiting")
	c.Eventually("containerd to restart", fleet.Converge, func() error {
		if r := n.Muster("image", "ls"); r.Exit != 0 {
			return errors.New(r.Stderr)
		}
		return nil
	})
	put("go", "")
	containers("setup: exited (0), server: running, main: running")
	expectResponse(true)
	id := c.Running(n, "web")[0].ID
	logs("main", "sesame\n"+id[:12])

	put("ready", "")
	containers("setup: exited (0), server: running, main: not ready")
	expectResponse(false)
	crash()
	put("ready", "yes")
	expectResponse(true)

	put("end", "")
	logs("server", "77\n"+id[:12]+"\nstopping")
	crash()
	containers("setup: exited (0), server: running, main: exited (0)")
	put("quit", "")
	shows("Complete", "service", "ps", "--format", `{{printf "%.8s" .CurrentState}}`, "web")
	logs("setup", "1000 "+id)

	n.MustMuster("service", "rm", "web")
	c.Eventually("the pod to be cleaned up", fleet.Converge, func() error {
		if left := n.Inventory().Minus(bare).OfTasks(); len(left) > 0 {
			return fmt.Errorf("resources remain:\n%s", left)
		}
		return nil
	})
}
