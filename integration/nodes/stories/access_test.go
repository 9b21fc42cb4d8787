package stories

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
	"github.com/muster/muster/proto/userkey"
)

// TestUsersOnRealNodes has a deployer work from another machine, with a token and with the
// real docker CLI.
func TestUsersOnRealNodes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	certPEM, keyPEM, _, err := userkey.NewCertificate("any certificate will do for the server", time.Now().Add(time.Hour))
	if err := cmp.Or(err, os.WriteFile(in("server.pem"), append(certPEM, keyPEM...), 0o600)); err != nil {
		t.Fatal(err)
	}
	c := fleet.Start(t, 2, 1, "--docker-addr", ":2376", "--docker-cert", in("server.pem"), "--docker-key", in("server.pem"))
	manager, worker := c.Nodes[0], c.Nodes[1]
	c.Load(pack.Busybox("busybox:latest"))
	manager.MustMuster("service", "create", "-d", "--name", "bank", "--replicas", "0", "busybox:latest")
	manager.MustMuster("user", "create", "alice")
	manager.MustMuster("role", "grant", "alice", "deployer,name=web*")
	manager.MustMuster("token", "create", "alice")
	manager.MustMuster("user", "cert", "alice", dir)
	data := manager.MustMuster("context", "export", "web", "-", "--user", "alice")
	alice := func(line string) *exec.Cmd {
		cmd := worker.MusterCommand(t.Context(), strings.Fields(line)...)
		cmd.Env = append(cmd.Env, "MUSTER_HOST=", "MUSTER_CONTEXT_DATA="+data)
		return cmd
	}
	expect := func(t *testing.T, on *nodes.Node, cmd *exec.Cmd, pattern string) {
		t.Helper()
		if r, err := on.Run(cmd); err != nil || !regexp.MustCompile(pattern).MatchString(r.Stdout+r.Stderr) {
			t.Errorf("%v: want %q: %+v, %v", cmd.Args, pattern, r, err)
		}
	}

	expect(t, worker, alice("auth whoami"), "deployer,name=web")
	expect(t, worker, alice("auth can-i remove service/bank"), "^no\n")
	expect(t, worker, alice("service create -d --name web --constraint node.role==worker --stop-grace-period 0s busybox:latest sleep 1d"), `^\w+\n`)
	c.AwaitRunning("web", 1)
	expect(t, worker, alice("exec web echo inside"), "^inside\n$")

	t.Run("docker", func(t *testing.T) {
		needs.Programs(t, "docker")
		docker := func(line string) *exec.Cmd {
			options := []string{"--config", dir, "--host", "tcp://127.0.0.1:2376", "--tls", "--tlscacert", in("server.pem"), "--tlscert", in("cert.pem"), "--tlskey", in("key.pem")}
			return manager.Command(t.Context(), "docker", append(options, strings.Fields(line)...)...)
		}
		expect(t, manager, docker("service ls --format {{.Name}}"), "^web\n$")
		expect(t, manager, docker("exec "+c.Running(manager, "web")[0].ID+" echo inside"), "^inside\n$")
		expect(t, manager, docker("service update -d --mount-add type=bind,src=/,dst=/host web"), "bind mount needs the role admin")
	})

	var shell sync.WaitGroup
	defer shell.Wait()
	shell.Go(func() { expect(t, worker, alice("exec web sleep 60"), "was revoked") })
	manager.MustMuster("exec", "web", "timeout", "30", "sh", "-c", "until ps | grep -q 'sleep 6[0]'; do sleep 0.05; done")
	manager.MustMuster(append([]string{"token", "revoke"}, strings.Fields(manager.MustMuster("token", "ls", "-q"))...)...)
}
