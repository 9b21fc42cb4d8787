// Package servers turns the nodes of a rack into empty servers, with systemd, sshd and sudo but without muster. The
// rack's first client is the laptop that logs in to them.
package servers

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
)

// Password is the sudo password of the account "admin". The accounts "admin" and "root" accept the laptop's key.
const Password = `it's a $ecret`

// laptopScript creates the keys and ssh's configuration. ssh ignores $HOME, so a wrapper selects that configuration.
// All servers have the same host key.
const laptopScript = `mkdir bin home
for key in user host; do ssh-keygen -q -t ed25519 -N '' -f $key; done
echo "* $(cat host.pub)" >known_hosts
touch ssh_config.test
cat >ssh_config <<END
Include $PWD/ssh_config.test
Host *
  IdentityAgent none
  GlobalKnownHostsFile none
  UserKnownHostsFile $PWD/known_hosts
Host * !wrong-key
  IdentityFile $PWD/user
END
for program in ssh scp; do
  printf '#!/bin/sh\nexec %s -F %s/ssh_config "$@"\n' "$(command -v $program)" "$PWD" >bin/$program
  chmod +x bin/$program
done`

// serverScript configures a booted server. $1 is its name and $2 the password.
const serverScript = `hostname "$1"
echo "127.0.0.1 localhost $1" >/etc/hosts
cp -a /var/seed/etc /
mkdir -p /etc/pam.d /home/admin /run/sshd
echo 'admin:x:4200:4200::/home/admin:/bin/bash' >>/etc/passwd
printf '%s:*:20000::::::\n' root admin >/etc/shadow
echo "admin:$2" | chpasswd --crypt-method SHA512
printf 'auth required pam_unix.so nodelay\naccount required pam_permit.so\nsession required pam_permit.so\n' >/etc/pam.d/sudo
printf 'Defaults secure_path=/usr/sbin:/usr/bin\nadmin ALL=(ALL) ALL\n' >/etc/sudoers
printf '%s\n' 'HostKey /var/seed/host' 'AuthorizedKeysFile /var/seed/user.pub' 'StrictModes no' 'PasswordAuthentication no' \
  'KbdInteractiveAuthentication no' 'Subsystem sftp internal-sftp' >/etc/sshd_config
printf '[Service]\nExecStart=/usr/sbin/sshd -D -f /etc/sshd_config -E /var/log/sshd\n' >/etc/systemd/system/sshd.service
systemctl start sshd
until ss -Hltn 'sport = 22' | grep -q .; do sleep 0.05; done`

// Servers is a rack of servers.
type Servers struct {
	*nodes.Rack
	// Laptop is the working directory of the laptop's commands. ssh_config.test there precedes ssh's other settings, and
	// the host name wrong-key does not get the laptop's key.
	Laptop string

	t   testing.TB
	bin string
}

// BootCommand is a [nodes.Config] Command that boots systemd in a container, whose /var is "var" in the node's directory.
func BootCommand(n *nodes.Node) []string {
	return []string{filepath.Join(checkout.Dir(), "integration/nodes/servers/boot-systemd"), n.Dir, n.Cgroup()}
}

// Boot starts n servers.
func Boot(t testing.TB, n int) *Servers {
	t.Helper()
	needs.Programs(t, "/usr/lib/systemd/systemd", "/usr/sbin/sshd", "ssh", "sudo", "unshare", "nsenter", "setpriv")
	s := &Servers{t: t, Laptop: t.TempDir(), bin: needs.Runtime(t, "muster", "muster-init", "muster-builder", "muster-compose", "muster-container", "muster-kube", "restic")}
	s.Rack = nodes.Build(t, nodes.Config{Nodes: n, Clients: 2, Command: BootCommand, Ready: func(n *nodes.Node) error {
		_, err := s.Try(n, "systemctl is-active multi-user.target")
		return err
	}})
	t.Cleanup(func() {
		for _, n := range s.Nodes {
			if log, _ := os.ReadFile(n.Dir + "/var/log/services"); t.Failed() {
				t.Logf("--- services of %s ---\n%s", n.Name, log[max(len(log)-8<<10, 0):])
			}
		}
	})
	shell(t, s.Laptop, laptopScript)
	s.start()
	return s
}

func (s *Servers) start() {
	s.t.Helper()
	for _, n := range s.Nodes {
		shell(s.t, s.Laptop, `mkdir -p "$1/var/seed/etc"; cp host user.pub "$1/var/seed"; cp -a /etc/alternatives "$1/var/seed/etc"`, n.Dir)
	}
	s.Start()
	for _, n := range s.Nodes {
		s.On(n, serverScript, n.Name, Password)
	}
}

// Reinstall returns the servers and the laptop's contexts to their first state.
func (s *Servers) Reinstall() {
	s.t.Helper()
	for _, n := range s.Nodes {
		n.Kill()
		shell(s.t, s.Laptop, `rm -rf "$1/var" home/.config`, n.Dir)
	}
	s.start()
	s.Must("ip neighbor flush all") // the servers have new MAC addresses
}

// Try runs a bash script as root on a server, without ssh, and returns its trimmed output.
func (s *Servers) Try(n *nodes.Node, script string, args ...string) (string, error) {
	systemd, err := n.Process("systemd", "--unit=multi-user.target")
	if err != nil {
		return "", err
	}
	out, err := nodes.Output(s.t.Context(), "nsenter", append([]string{
		"--all", "--target", strconv.Itoa(systemd.PID), "env", "-i", "HOME=/root", "PATH=/usr/local/bin:/usr/bin:/usr/sbin",
		"timeout", "3m", "bash", "-ec", script, "bash",
	}, args...)...)
	return strings.TrimSpace(out), err
}

// On is like Try, but ends the test if the script fails.
func (s *Servers) On(n *nodes.Node, script string, args ...string) string {
	s.t.Helper()
	out, err := s.Try(n, script, args...)
	if err != nil {
		s.t.Fatalf("on %s: %v\n%s", n.Name, err, out)
	}
	return out
}

// Command prepares a shell script for the laptop. $N1, $N2 and so on are the servers' addresses.
func (s *Servers) Command(ctx context.Context, script string) *exec.Cmd {
	cmd := s.Clients[0].Command(ctx, "sh", "-ec", script)
	cmd.Dir = s.Laptop
	cmd.Env = []string{"PATH=" + s.Laptop + "/bin:" + s.bin + ":" + os.Getenv("PATH"), "HOME=" + s.Laptop + "/home"}
	for i, n := range s.Nodes {
		cmd.Env = append(cmd.Env, fmt.Sprintf("N%d=%s", i+1, n.Addr))
	}
	return cmd
}

// Run runs a script on the laptop, without a terminal, with additional environment variables.
func (s *Servers) Run(script string, env ...string) nodes.Result {
	s.t.Helper()
	cmd := s.Command(s.t.Context(), "exec setsid --wait sh -ec \"$SCRIPT\"")
	cmd.Env = append(append(cmd.Env, "SCRIPT="+script), env...)
	r, err := s.Nodes[0].Run(cmd)
	if err != nil {
		s.t.Fatal(err)
	}
	return r
}

// Must is like Run, but ends the test if the script fails. It returns stdout and then stderr.
func (s *Servers) Must(script string, env ...string) string {
	s.t.Helper()
	r := s.Run(script, env...)
	if r.Exit != 0 {
		s.t.Fatalf("%s: exit status %d\n%s%s", script, r.Exit, r.Stdout, r.Stderr)
	}
	return r.Stdout + r.Stderr
}

// Pack packs a muster binary and the other programs of bin/ as a release, and returns its directory. settings are
// variables of tools/release/pack.
func Pack(t testing.TB, program string, settings ...string) string {
	t.Helper()
	bin, dist := needs.Runtime(t, "tools/manual", "tools/sbom"), t.TempDir()
	shell(t, checkout.Dir(), `ln -s "$1"/* "$3"; ln -sf "$2" "$3/muster"
		env "${@:6}" tools/release/pack "$("$2" --version | cut -d' ' -f3)" "$4" "$5=$3"`,
		append([]string{bin, program, t.TempDir(), dist, runtime.GOARCH, "SOURCE_DATE_EPOCH=1700000000"}, settings...)...)
	return dist
}

func shell(t testing.TB, dir, script string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "bash", append([]string{"-ec", script, "bash"}, args...)...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}
