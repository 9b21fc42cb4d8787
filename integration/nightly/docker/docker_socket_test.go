package docker

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// A task with Docker's socket bind-mounted, like Traefik, can still use it after the daemon
// restarts.
func TestMountedDockerSocket(t *testing.T) {
	t.Parallel()
	link := filepath.Join(t.TempDir(), "docker.sock")
	f := fleet.Start(t, 1, 1, "--docker-socket", link)
	n := f.Nodes[0]
	f.Load(pack.Busybox("proxy:1"), n)
	n.MustMuster("service", "create", "--detach", "--name", "proxy", "--stop-signal", "SIGKILL",
		"--mount", "type=bind,readonly,target=/docker.sock,source="+link, "proxy:1", "sleep", "3600")
	f.AwaitRunning("proxy", 1)
	task, err := n.Process("sleep")
	if err != nil {
		t.Fatal(err)
	}
	inside := http.Client{Timeout: time.Minute, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			return net.Dial("unix", fmt.Sprintf("/proc/%d/root/docker.sock", task.PID))
		},
	}}
	for _, end := range []struct {
		name string
		do   func()
	}{{"stop", n.Stop}, {"crash", n.KillDaemon}} {
		end.do()
		n.Start()
		r, err := inside.Get("http://docker/nodes")
		if err != nil || r.StatusCode != http.StatusOK {
			t.Fatalf("after a %s: %v, %v", end.name, r, err)
		}
		r.Body.Close()
	}
}
