package install

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/manual"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/load"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/servers"
	"github.com/muster/muster/integration/pack"
	"github.com/muster/muster/integration/releases"
	"github.com/muster/muster/proto/format"
)

const sudoPassword = "MUSTER_SUDO_PASSWORD=" + servers.Password

// withAddresses replaces the manual's addresses with those of the servers.
func withAddresses(s *servers.Servers, page string) string {
	for i, n := range s.Nodes {
		page = strings.ReplaceAll(page, fmt.Sprint("192.0.2.", 10+i), n.Addr.String())
	}
	return page
}

func loadNginx(t *testing.T, s *servers.Servers, name string) {
	t.Helper()
	image, err := pack.Debian(t.Context(), pack.DefaultCache(), pack.Nginx(name))
	if err != nil {
		t.Fatal(err)
	}
	s.Must("muster image load -i "+image, sudoPassword)
}

// relaySSH forwards the laptop's port 2222 to a server's sshd. It drops the first connection after limit bytes.
func relaySSH(t *testing.T, s *servers.Servers, to *nodes.Node, limit int64) {
	t.Helper()
	listener, err := s.Clients[0].Listen(t.Context(), "127.0.0.1:2222")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	relay := func(laptop net.Conn, limit int64) {
		defer laptop.Close()
		server, err := s.Clients[0].Dial(t.Context(), "tcp", to.Addr.String()+":22")
		if err != nil {
			return // the command reports the closed connection
		}
		defer server.Close()
		go func() { _, _ = io.Copy(laptop, server) }()
		_, _ = io.CopyN(server, laptop, limit)
	}
	go func() {
		for ; ; limit = 1 << 40 {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go relay(conn, limit)
		}
	}()
}

// traceCommands makes a server's sshd record the command line of each process that it starts, in /var/log/commands.
func traceCommands(s *servers.Servers, n *nodes.Node) {
	s.On(n, `sed -i 's|^ExecStart=.*|ExecStart=/usr/bin/strace -fqq -e trace=execve -s 65536 -o /var/log/commands /usr/sbin/sshd -D -f /etc/sshd_config|' \
			/etc/systemd/system/sshd.service
		systemctl daemon-reload; systemctl restart sshd
		until ss -Hltn 'sport = 22' | grep -q .; do sleep 0.05; done`)
}

// TestSSH creates a cluster from a laptop, and meets each kind of obstacle on the way.
func TestSSH(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "strace", "setarch")
	s := servers.Boot(t, 2)
	first, second := s.Nodes[0], s.Nodes[1]
	dist := servers.Pack(t, filepath.Join(needs.Runtime(t, "muster"), "muster"), "PACKAGES=", "GZIP_LEVEL=1")
	from := " --from " + dist + " "

	s.Must(`ssh-keygen -q -t ed25519 -N '' -f other
		printf 'Host wrong-key\n HostName %s\n IdentityFile %s/other\n' $N1 "$PWD" >ssh_config.test
		printf 'Host unknown\n HostName %s\n UserKnownHostsFile /dev/null\n' $N1 >>ssh_config.test`)
	story.FailsWith(t, s.Run("muster swarm init"+from+"root@wrong-key"), "root@wrong-key: the login was rejected")
	story.FailsWith(t, s.Run("muster swarm init"+from+"root@unknown"), "root@unknown: the host key is unknown")
	story.FailsWith(t, s.Run("muster swarm init"+from+"admin@$N1"), "sudo requires a password: run the command in a terminal")
	story.FailsWith(t, s.Run("muster swarm init"+from+"admin@$N1", "MUSTER_SUDO_PASSWORD=touch /oops"), "sudo rejected the password")
	s.On(first, `printf '#!/bin/sh\nexec setarch --uname-2.6 /usr/bin/uname "$@"\n' | install -D /dev/stdin /usr/local/bin/uname`)
	story.FailsWith(t, s.Run("muster swarm init"+from+"root@$N1"), "but muster needs 5.10 or later")
	s.On(first, "rm /usr/local/bin/uname; test ! -e /oops -a ! -e /var/cache/muster-install -a ! -e /usr/local/bin/muster")
	s.Must(`test "$(muster context ls -q)" = default`)

	// The context needs sudo and its password too. ssh's debug log must not look like sudo's prompt.
	s.On(first, "ip address add 10.19.0.6/16 dev eth0")
	story.WantOutput(t, s.Must("muster swarm init --autolock"+from+"admin@$N1", sudoPassword),
		"advertising "+first.Addr.String(), "Created a cluster", "Store the key", "testing the data path")
	s.Must(`printf 'Host %s\n LogLevel DEBUG\n' $N1 >>ssh_config.test`)
	story.WantOutput(t, s.Must("muster swarm init --advertise-addr 10.19.0.6"+from+"admin@$N1", sudoPassword), "The cluster already exists", "muster swarm move")
	story.FailsWith(t, s.Run("muster node ls"), "sudo requires a password")
	story.FailsWith(t, s.Run("muster swarm init --context-name other root@$N1"), "the host is already a manager of cluster")
	s.On(first, "systemctl is-enabled muster; test ! -e /var/cache/muster-install")

	relaySSH(t, s, second, 20<<20)
	add := "muster node add" + from + "admin@127.0.0.1:2222"
	story.FailsWith(t, s.Run(add, sudoPassword), "the connection was lost; run the command again to resume")
	traceCommands(s, second)
	story.WantOutput(t, s.Must("strace -fqq --seccomp-bpf -e trace=execve -s 65536 -o commands "+add, sudoPassword), "resuming the upload", "node2 joined the cluster as a worker")
	token := strings.TrimSpace(s.On(first, "muster swarm join-token -q worker"))
	commands := s.On(second, "cat /var/log/commands") + s.Must("cat commands")
	story.WantOutput(t, commands, `"install.sh"`, `"dial-stdio"`, `["sudo", `, `["ssh", `)
	if strings.Contains(commands, token[len(token)-25:]) || strings.Contains(commands, "$ecret") {
		t.Errorf("a command line contains the token or the password:\n%s", commands)
	}

	// A host that fails does not stop the others.
	r := s.Run("muster node add root@unknown root@$N2", sudoPassword)
	story.FailsWith(t, r, "root@unknown: the host key is unknown")
	story.WantOutput(t, r.Stdout, "node2 is already a worker")
	story.FailsWith(t, s.Run("muster node add --role manager root@$N2", sudoPassword), "already a worker of the cluster")
	story.WantOutput(t, s.On(first, `muster node inspect --format '{{.Status.State}} {{.Spec.Availability}} {{.Spec.Labels}}' node2`),
		"ready active map[muster.ssh:root/"+second.Addr.String()+"]")

	s.On(second, "muster swarm leave; muster swarm init")
	story.FailsWith(t, s.Run("muster node add root@$N2", sudoPassword), "the host is a manager of another cluster")
	s.On(second, "systemctl stop muster")
	story.FailsWith(t, s.Run("muster node add root@$N2", sudoPassword), "its daemon does not respond")
	s.On(second, "! systemctl is-active muster")
}

// followOnLaptop runs the blocks of a page that name the test.
func followOnLaptop(t *testing.T, s *servers.Servers, page string) {
	t.Helper()
	for _, b := range manual.Read(t, page, withAddresses(s, story.Document(t, page)), func(string) bool { return false }) {
		for _, e := range b.Commands {
			if b.Test == t.Name() {
				r := s.Run("exec 2>&1; "+e.Command, sudoPassword)
				t.Logf("%s\n%s", e.Command, r.Stdout)
				e.Check(t, r.Exit, r.Stdout)
			}
		}
	}
}

// TestSSHUpgrade upgrades from the newest release under load. TestUpgradeOfAllPrograms covers the release's other
// programs.
func TestSSHUpgrade(t *testing.T) {
	current := filepath.Join(needs.Runtime(t, "muster"), "muster")
	// The release has an older state format, so that the finalized cluster must reject it.
	older := slices.DeleteFunc(releases.All(t), func(r releases.Release) bool { return r.Format >= format.Newest })
	previous := releases.Binary(t, older[len(older)-1].Commit)
	old := servers.Pack(t, previous, "PACKAGES=", "GZIP_LEVEL=1")
	dist := servers.Pack(t, current, "PACKAGES=", "GZIP_LEVEL=1")
	s := servers.Boot(t, 3)
	s.Must("ln -s " + old + " dist")
	followOnLaptop(t, s, "guides/nodes.md")
	loadNginx(t, s, "nginx:latest")
	s.Must(`muster node promote node2 node3
		muster node update --label-rm muster.ssh node1; muster node update --label-rm muster.ssh node2
		muster service create -q --replicas 2 --name web -p 8111:80 --update-monitor 0s --drain-timeout 1s nginx:latest
		ln -sfn ` + dist + ` dist`)
	gently := load.Config{Clients: 2, Pause: 10 * time.Millisecond}
	traffic := fleet.Of(s.Rack, t).Request(s.Nodes, ":8111/quiet", gently, gently)
	wantInstalled := func(program string) {
		t.Helper()
		for _, n := range s.Nodes {
			story.WantOutput(t, s.On(n, "muster --version"), strings.TrimSpace(story.MustRunAtRepoRoot(t, `"$1" --version`, program)))
		}
	}

	story.WantOutput(t, s.Must("muster swarm upgrade --dry-run --from dist", sudoPassword), "would install", "restart")
	s.On(s.Nodes[1], "mkdir -p /etc/muster; echo 'no-such-option: 1' >/etc/muster/daemon.yaml")
	story.FailsWith(t, s.Run("muster swarm upgrade --from dist", sudoPassword), `unknown setting "no-such-option"`)
	s.On(s.Nodes[1], "rm /etc/muster/daemon.yaml")
	wantInstalled(previous)

	story.WantOutput(t, s.Must("muster swarm upgrade --monitor 0s --from dist node3", sudoPassword), "node3 runs version")
	followOnLaptop(t, s, "guides/upgrade.md")
	traffic.None()
	wantInstalled(current)

	s.Must("muster swarm upgrade --finalize")
	story.FailsWith(t, s.Run("muster swarm upgrade --from "+old, sudoPassword), "reads only up to format")
	wantInstalled(current)
}

// TestSSHPackages installs and upgrades a release that has no tarball, while another process has the package manager.
func TestSSHPackages(t *testing.T) {
	needs.Programs(t, "dpkg", "rpm", "rpm2archive", "python3")
	needs.Runtime(t, "tools/nfpm")
	current := filepath.Join(needs.Runtime(t, "muster"), "muster")
	old := servers.Pack(t, releases.Binary(t, releases.Newest(t).Commit), "GZIP_LEVEL=1")
	dist := servers.Pack(t, current, "GZIP_LEVEL=1")
	story.MustRunAtRepoRoot(t, `sed -i /tar.gz/d "$1/SHA256SUMS" "$2/SHA256SUMS"`, old, dist)
	for kind, c := range map[string]struct{ prepare, lock, query string }{
		"deb": {"touch /var/lib/dpkg/status", "/var/lib/dpkg/lock-frontend", "dpkg --search /usr/bin/muster"},
		"rpm": {prepareRPM6, "/var/lib/rpm/.rpm.lock", "rpm --query --file /usr/bin/muster"},
	} {
		t.Run(kind, func(t *testing.T) {
			s := servers.Boot(t, 1)
			n := s.Nodes[0]
			s.On(n, c.prepare)
			s.On(n, `python3 -c "$1" "$2" >/dev/null 2>&1 & echo $! >/run/locker; until [ -e /run/locked ]; do sleep 0.05; done`, holdLock, c.lock)
			story.WantOutput(t, s.Must(`muster swarm init --from `+old+` root@$N1 2>&1 | tee progress &
				until grep -qs 'waiting for another process' progress || ! kill -0 $!; do sleep 0.1; done
				ssh root@$N1 'kill $(cat /run/locker)'; wait`), "waiting for another process", "Created a cluster")
			story.WantOutput(t, s.Must("muster swarm upgrade --monitor 0s --from "+dist), "."+kind, "All nodes run")
			story.WantOutput(t, s.On(n, c.query+"; muster --version"), strings.TrimSpace(story.MustRunAtRepoRoot(t, `"$1" --version`, current)))
		})
	}
}

// prepareRPM6 creates the package database, and makes rpm require signatures, as RPM 6 does by default.
const prepareRPM6 = "mkdir /etc/rpm; (echo '%_dbpath /var/lib/rpm'; echo '%_pkgverify_level all') >/etc/rpm/macros; rpm --initdb"

// holdLock is a Python program that keeps a POSIX lock on a file, as dpkg and rpm do.
const holdLock = `import fcntl, signal, sys
f = open(sys.argv[1], "w")
fcntl.lockf(f, fcntl.LOCK_EX)
open("/run/locked", "w").close()
signal.pause()`

// TestSSHFirewall answers the prompts on a terminal, downloads the release, and adds managers behind ufw.
func TestSSHFirewall(t *testing.T) {
	needs.Programs(t, "/usr/sbin/ufw", "script")
	s := servers.Boot(t, 3)
	dist := servers.Pack(t, filepath.Join(needs.Runtime(t, "muster"), "muster"), "PACKAGES=", "GZIP_LEVEL=1")
	listener, err := s.Clients[0].Listen(t.Context(), "127.0.0.1:8080")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go func() { _ = http.Serve(listener, http.FileServer(http.Dir(dist))) }()
	for _, n := range s.Nodes {
		story.MustRunAtRepoRoot(t, `tar -C / -c etc/{ufw,default/ufw,protocols,services} | tar -x -C "$1/var/seed"`, n.Dir)
		s.On(n, "cp -a /var/seed/etc /; ufw logging off; ufw allow 22/tcp; ufw --force enable")
	}

	s.Must(`printf 'UserKnownHostsFile %s/new_hosts\n' "$PWD" >ssh_config.test`)
	const hostKey, question = "continue connecting", "[y/N]"
	converse(t, s, "muster swarm init --from http://127.0.0.1:8080 admin@$N1", hostKey, "yes", "sudo password for admin@", servers.Password, question, "y")
	s.Must(": >ssh_config.test")

	story.FailsWith(t, s.Run("muster node add root@$N2", sudoPassword), "use --open-firewall")
	s.On(s.Nodes[1], "! ufw status | grep muster")
	story.WantOutput(t, s.Must("muster node add --open-firewall --role manager root@$N2 admin@$N3", sudoPassword),
		"node2 joined the cluster as a manager", "node3 joined the cluster as a manager")
	loadNginx(t, s, "nginx:latest")
	s.Must("muster swarm health; muster service create -q --mode global -p 8111:80 --update-monitor 0s nginx:latest", sudoPassword)
	for _, n := range s.Nodes {
		s.Eventually("every replica to respond through "+n.Name, fleet.Converge, func() error {
			return story.RespondsEverywhere(fleet.Of(s.Rack, t), []*nodes.Node{n}, 8111, 3)
		})
		if s.Run(fmt.Sprintf("timeout 2 bash -c ': </dev/tcp/%s/2377'", n.Addr)).Exit == 0 {
			t.Errorf("the control port of %s is open to hosts outside the cluster", n.Name)
		}
	}
}

// converse runs a command on a terminal of the laptop. dialog alternates the expected prompts and their responses.
func converse(t *testing.T, s *servers.Servers, command string, dialog ...string) {
	t.Helper()
	cmd := s.Command(t.Context(), `exec script --quiet --return --command '`+command+`' /dev/null`)
	screen, err := os.Create(filepath.Join(t.TempDir(), "screen"))
	if err != nil {
		t.Fatal(err)
	}
	defer screen.Close()
	shown := func() string {
		text, _ := os.ReadFile(screen.Name())
		return string(text)
	}
	cmd.Stdout = screen
	keys, err := cmd.StdinPipe()
	if err != nil || cmd.Start() != nil {
		t.Fatalf("start %s: %v", command, err)
	}
	for ; len(dialog) > 0; dialog = dialog[2:] {
		s.Eventually("the prompt "+dialog[0], fleet.Converge, func() error {
			if !strings.Contains(shown(), dialog[0]) {
				return fmt.Errorf("the terminal shows:\n%s", shown())
			}
			return nil
		})
		fmt.Fprintln(keys, dialog[1])
	}
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%s: %v\n%s", command, err, shown())
	}
	t.Log(shown())
}
