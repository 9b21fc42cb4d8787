package access

import (
	"cmp"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/muster/muster/integration/dockercli"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
	"github.com/muster/muster/manager/login/logintest"
	"github.com/muster/muster/proto/userkey"
)

// TestUsersOnRealNodes acts as a user with the deployer role on another host, using a token and the real docker CLI.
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
	expect(t, worker, alice("audit"), "role admin")
	audit := func(t *testing.T, pattern string) {
		t.Helper()
		expect(t, manager, manager.MusterCommand(t.Context(), "audit", "--filter", "user=alice"), pattern)
	}
	audit(t, `(?s)ok CreateService \(user=alice, credential=\w+, source=\d.*create service web.*ok OpenSession .*exitCode=0.*program=echo.*denied ListAuditNodes`)

	t.Run("login", func(t *testing.T) {
		addr := netip.AddrPortFrom(worker.Addr, 8443).String()
		port, err := worker.Listen(t.Context(), addr)
		if err != nil {
			t.Fatal(err)
		}
		provider := logintest.New(t, port, addr)
		defer provider.Close()
		if err := os.WriteFile(in("provider.pem"), provider.CA, 0o600); err != nil {
			t.Fatal(err)
		}
		manager.MustMuster("auth", "oidc", "set", "--issuer", provider.Issuer, "--client-id", logintest.ClientID, "--ca", in("provider.pem"))
		manager.MustMuster("auth", "oidc", "grant", "dev", "viewer", "operator")
		manager.MustMuster("context", "export", "sso", in("sso"), "--oidc")
		remote := func(line string) *exec.Cmd {
			cmd := worker.MusterCommand(t.Context(), strings.Fields(line)...)
			cmd.Env = append(cmd.Env, "MUSTER_CONTEXT=sso", "MUSTER_CONTEXT_DIR="+in("contexts"))
			return cmd
		}
		expect(t, worker, remote("context import sso "+in("sso")), "^sso\n$")
		expect(t, worker, remote("auth login"), "^Logged in as oidc:alice@example.com")
		manager.MustMuster("auth", "oidc", "revoke", "dev", "operator")
		expect(t, worker, remote("auth whoami"), `Roles:\s+viewer\n`)
		expect(t, worker, remote("auth oidc inspect"), regexp.QuoteMeta(provider.Issuer))
		expect(t, worker, remote("auth logout"), "^Logged out")
		manager.MustMuster("auth", "oidc", "rm")
	})

	t.Run("docker", func(t *testing.T) {
		program := dockercli.Program(t)
		docker := func(line string) *exec.Cmd {
			options := []string{"--config", dir, "--host", "tcp://127.0.0.1:2376", "--tls", "--tlscacert", in("server.pem"), "--tlscert", in("cert.pem"), "--tlskey", in("key.pem")}
			return manager.Command(t.Context(), program, append(options, strings.Fields(line)...)...)
		}
		expect(t, manager, docker("service ls --format {{.Name}}"), "^web\n$")
		expect(t, manager, docker("exec "+c.Running(manager, "web")[0].ID+" echo inside"), "^inside\n$")
		expect(t, manager, docker("service update -d --mount-add type=bind,src=/,dst=/host web"), "bind mount needs the role admin")
		audit(t, `denied UpdateService .*source=127.0.0.1.*bind mount needs the role admin`)
	})

	t.Run("docker system prune", func(t *testing.T) {
		manager.MustMuster("user", "create", "--role", "operator", "olga")
		manager.MustMuster("user", "cert", "olga", in("olga"))
		manager.MustMuster("network", "create", "--driver", "overlay", "unused")
		manager.MustMuster("create", "--name", "stopped", "busybox:latest")
		// Only an admin may change the images of this service's repository.
		manager.MustMuster("commit", "stopped", "busybox:unused")
		manager.MustMuster("service", "create", "-d", "--name", "agent", "--replicas", "0", "--mount", "type=bind,src=/tmp,dst=/host", "busybox:latest")
		docker := func(line string) *exec.Cmd {
			options := []string{"--config", dir, "--host", "tcp://127.0.0.1:2376", "--tls", "--tlscacert", in("server.pem"), "--tlscert", in("olga/cert.pem"), "--tlskey", in("olga/key.pem")}
			return manager.Command(t.Context(), dockercli.Program(t), append(options, strings.Fields(line)...)...)
		}
		expect(t, manager, docker("system prune --all --volumes --force"), `(?s)^Deleted Networks:\nunused\n.*untagged: busybox:unused\n.*Total reclaimed space: \S+\n$`)
		expect(t, manager, docker("rmi busybox:latest"), "needs the role admin")
		expect(t, manager, docker("rmi --force "+strings.TrimSpace(manager.MustMuster("image", "inspect", "-f", "{{.Id}}", "busybox:latest"))), "needs the role admin")
		manager.MustMuster("rm", "stopped") // an operator has no access to standalone containers
	})

	var shell sync.WaitGroup
	defer shell.Wait()
	shell.Go(func() { expect(t, worker, alice("exec web sleep 60"), "was revoked") })
	manager.MustMuster("exec", "web", "timeout", "30", "sh", "-c", "until ps | grep -q 'sleep 6[0]'; do sleep 0.05; done")
	manager.MustMuster(append([]string{"token", "revoke"}, strings.Fields(manager.MustMuster("token", "ls", "-q"))...)...)
}
