package install

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/manual"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/internal/upgrade"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/servers"
	"github.com/muster/muster/integration/pack"
)

// installBlock returns the first code block below a heading of docs/guides/install.md, without prompts.
func installBlock(t *testing.T, heading string) string {
	t.Helper()
	return strings.ReplaceAll(manual.Commands(t, "guides/install.md", heading), "amd64", runtime.GOARCH)
}

// packRelease packs the programs in bin/, and returns the directory and its checksums.
func packRelease(t *testing.T, packages string) (dir, sums string) {
	t.Helper()
	needs.Runtime(t, "muster", "muster-init", "muster-builder", "muster-compose", "muster-container", "muster-kube", "restic", "tools/manual", "tools/sbom")
	dir = t.TempDir()
	return dir, story.MustRunAtRepoRoot(t, `SOURCE_DATE_EPOCH=1700000000 GZIP_LEVEL=1 PACKAGES=$1 tools/release/pack 1.2.0-rc.1 "$2" "$3=bin"`, packages, dir, runtime.GOARCH)
}

func TestInstallScript(t *testing.T) {
	t.Parallel()
	dist, _ := packRelease(t, "")
	t.Run("under systemd", func(t *testing.T) {
		m := bootSystemd(t, dist)
		m.must("install -D /bin/false /usr/local/bin/containerd") // another installation's, next to muster
		m.must(installBlock(t, "With the install script"))
		m.checkInstalled("/usr/local")
		m.follow("guides/nodes.md", "TestInstallScript")
		m.await("muster node inspect --format '{{json .Description.Engine.Labels}}' self", `{"disk":"ssd","rack":"a1"}`)
	})
	t.Run("from a server", func(t *testing.T) {
		mux := http.NewServeMux()
		mux.Handle("/", http.FileServer(http.Dir(dist)))
		mux.HandleFunc("/forged/", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("forged")) })
		server, root := httptest.NewServer(mux), t.TempDir()
		defer server.Close()
		const setting = "export URL=$1 DESTDIR=$2\n"
		for script, want := range map[string]string{
			`curl -s $URL/install.sh | sh -s -- --from $URL/forged`:       "wrong checksum",
			`curl -s $URL/install.sh | sh -s -- --from $URL/missing`:      "cannot fetch",
			`curl -s $URL/install.sh | sh -s -- --from $URL --prefix opt`: "use an absolute path",
			`curl -s $URL/install.sh | sh`:                                "with --from",
			`curl -s $URL/install.sh | head -c -8 | sh -s -- --from $URL`: "end of file",
		} {
			out, err := story.RunAtRepoRoot(setting+script, server.URL, root)
			if left, _ := os.ReadDir(root); err == nil || !strings.Contains(out, want) || len(left) > 0 {
				t.Errorf("%s installed %v and printed %q, want it to fail with %q", script, left, out, want)
			}
		}
		story.MustRunAtRepoRoot(t, setting+strings.TrimSpace(installBlock(t, "From a web server"))+` --prefix /opt/m
			cmp bin/muster "$DESTDIR/opt/m/bin/muster"
			grep -x 'ExecStart=/opt/m/bin/muster daemon' "$DESTDIR/etc/systemd/system/muster.service"`, server.URL, root)
	})
}

func TestPackages(t *testing.T) {
	needs.Programs(t, "dpkg", "rpm")
	needs.Runtime(t, "tools/nfpm")
	dist, sums := packRelease(t, "deb rpm")
	if _, again := packRelease(t, "deb rpm"); again != sums {
		t.Errorf("packing is not reproducible:\n%s\nand then\n%s", sums, again)
	}
	for heading, tt := range map[string]struct{ again, remove string }{
		"On Debian and Ubuntu": {"dpkg -i *.deb", "dpkg -r muster"},
		"On Fedora and RHEL":   {"rpm --reinstall *.rpm", "rpm -e muster"},
	} {
		t.Run(heading, func(t *testing.T) {
			m := bootSystemd(t, dist)
			m.must(installBlock(t, heading))
			daemon := m.must(daemonPID)
			m.must(tt.again)
			m.await(daemonPID, daemon)
			m.checkInstalled("/usr")
			m.must(tt.remove + " 2>/tmp/warnings; grep -q 'still a member' /tmp/warnings; test ! -e /usr/lib/muster; test -d /var/lib/muster/raft")
			m.await(daemonPID, "0")
		})
	}
}

// TestWatchdog checks that systemd restarts a frozen daemon, but not one that is healthy, waits for containerd, or has
// replaced its binary in an upgrade.
func TestWatchdog(t *testing.T) {
	needs.Programs(t, "dpkg")
	needs.Runtime(t, "tools/nfpm")
	dist, _ := packRelease(t, "deb")
	m := bootSystemd(t, dist)
	m.must(installBlock(t, "On Debian and Ubuntu"))
	m.await("systemctl show --value -p WatchdogUSec muster", "1min")
	addr := m.rack.Nodes[0].Addr.String()
	m.must(`mkdir -p /etc/systemd/system/muster.service.d
		printf '[Service]\nWatchdogSec=6\n' >/etc/systemd/system/muster.service.d/watchdog.conf
		systemctl daemon-reload; systemctl restart muster
		muster swarm init --advertise-addr ` + addr + `
		muster image load -i /var/nginx.tar
		muster service create -q --name web -p 8111:80 --update-monitor 0s nginx:latest`)
	const (
		task       = "muster exec web.1 cat /proc/1/stat | cut -d' ' -f22; muster service ps -q web"
		restarts   = "systemctl show --value -p NRestarts muster"
		containerd = "$(muster info -f {{.ContainerdPID}})"
	)
	before := m.must(task)
	m.must("test $(tr '\\0' '\\n' </proc/" + containerd + "/environ | grep -cE '^(NOTIFY_SOCKET|WATCHDOG_)') = 0")
	m.must("pid=" + containerd + "; kill -STOP $pid; sleep 10; kill -CONT $pid")
	m.await("muster swarm health >/dev/null", "") // an upgrade does not start while containerd is reported as frozen
	m.must("mv /var/next /usr/bin/muster; muster swarm upgrade --monitor 0s; sleep 10")
	m.await(restarts, "0")

	m.must("kill -STOP $(" + daemonPID + ")")
	m.await(restarts, "1")
	m.await(task, before)
	m.await("muster node ls --format {{.Status}}", "Ready")
	m.must("curl -fsm 10 " + addr + ":8111")
}

// TestClientArchives packs a small Go binary in place of each client.
func TestClientArchives(t *testing.T) {
	needs.Programs(t, "zip", "unzip")
	needs.Runtime(t, "tools/sbom")
	story.MustRunAtRepoRoot(t, `for run in 1 2; do
			for program in "$1"/muster{,-compose,-container,-kube}{,.exe}; do cp bin/tools/sbom "$program"; done
			SOURCE_DATE_EPOCH=1700000000 tools/release/pack 1.2.0 "$1/$run" darwin-arm64="$1" windows-amd64="$1"
		done
		cd "$1/1"; cmp SHA256SUMS ../2/SHA256SUMS
		mac=muster-1.2.0-darwin-arm64 windows=muster-1.2.0-windows-amd64
		for file in $mac.{tar.gz,cdx.json} $windows.{zip,cdx.json}; do grep " $file$" SHA256SUMS | sha256sum --check; done
		tar -xzf $mac.tar.gz; unzip $windows.zip; unzip -Z -T $windows.zip | grep 20231114.221320
		test -x $mac/muster; cmp ../muster $mac/muster; cmp ../muster.exe $windows/muster.exe
		ls $mac/muster-{compose,container,kube} $windows/muster-{compose,container,kube}.exe {$mac,$windows}/{LICENSE,THIRD-PARTY-LICENSES,sbom.cdx.json}`, t.TempDir())
}

func TestVersionNumbers(t *testing.T) {
	needs.Programs(t, "git")
	got := story.MustRunAtRepoRoot(t, `version=$PWD/tools/release/version; cd "$1"; unset "${!GIT_@}"; export GIT_CONFIG_GLOBAL=/dev/null
		commit() { echo more >>file; git add file; git -c user.name=a -c user.email=a@example.com commit -qm more; }
		for step in : 'git init -q; commit' 'git tag v1.2.9-rc.1' commit 'git tag v1.2.9' 'echo >file' commit; do
			eval "$step"; "$version"
		done | sed -E 's/\.g[0-9a-f]{8}/.gX/' | xargs`, t.TempDir())
	if want := "0.0.0-unknown 0.1.0-dev.1.gX 1.2.9-rc.1 1.2.9-rc.1.1.gX 1.2.9 1.2.10-dev.0.gX.dirty 1.2.10-dev.1.gX\n"; got != want {
		t.Errorf("got %swant %s", got, want)
	}
}

func TestVersionNumbersFollowReleases(t *testing.T) {
	needs.Programs(t, "git")
	got := story.MustRunAtRepoRoot(t, `version=$PWD/tools/release/version; cd "$1"; unset "${!GIT_@}"; export GIT_CONFIG_GLOBAL=/dev/null
		commit() { git add -A; git -c user.name=a -c user.email=a@example.com commit -qm more --allow-empty; }
		release() { echo "$(git rev-parse HEAD) 2 $1" >>RELEASES; commit; }
		git init -q; commit; git tag v0.1.0-rc.1; release 0.1.0; commit; release 0.2.0; commit; git tag v0.3.0
		{
			for id in $(git rev-list --reverse HEAD); do "$version" $id; done
			git clone -q --depth 1 --no-tags "file://$PWD" shallow; cd shallow; "$version"
		} | sed -E 's/\.g[0-9a-f]{8}/.gX/' | xargs`, t.TempDir())
	if want := "0.1.0 0.1.1-dev.1.gX 0.2.0 0.2.1-dev.1.gX 0.3.0 0.2.1-dev.1.gX\n"; got != want {
		t.Errorf("got %swant %s", got, want)
	}
}

const daemonPID = "systemctl show --value -p MainPID muster"

// bootedMachine is a node that runs a real systemd, and has a release in its working directory.
type bootedMachine struct {
	t    *testing.T
	rack *nodes.Rack
}

func bootSystemd(t *testing.T, dist string) *bootedMachine {
	t.Helper()
	needs.Programs(t, "/usr/lib/systemd/systemd", "unshare", "nsenter", "setpriv")
	m := &bootedMachine{t: t}
	m.rack = nodes.Build(t, nodes.Config{
		Nodes:   1,
		Command: servers.BootCommand,
		Ready: func(*nodes.Node) error {
			_, err := m.run("systemctl is-active multi-user.target")
			return err
		},
	})
	image, err := pack.Debian(t.Context(), pack.DefaultCache(), pack.Nginx("nginx:latest"))
	if err != nil {
		t.Fatal(err)
	}
	dir := m.rack.Nodes[0].Dir
	story.MustRunAtRepoRoot(t, `mkdir "$1"; cp -r "$2" "$1/dist"; cp "$3" "$1/nginx.tar"; cp "$4" "$1/next"`, dir+"/var", dist, image, upgrade.NextProgram(t))
	t.Cleanup(func() {
		if log, _ := os.ReadFile(dir + "/var/log/services"); t.Failed() {
			t.Logf("the daemon's log:\n%s", log)
		}
	})
	m.rack.Start()
	return m
}

func (m *bootedMachine) run(script string) (string, error) {
	systemd, err := m.rack.Nodes[0].Process("systemd", "--unit=multi-user.target")
	if err != nil {
		return "", err
	}
	out, err := nodes.Output(m.t.Context(), "nsenter", "--all", "--target", strconv.Itoa(systemd.PID),
		"env", "-i", "-C", "/var/dist", "HOME=/root", "PATH=/usr/local/bin:/usr/bin:/usr/sbin", "timeout", "2m", "bash", "-exc", script)
	return strings.TrimSpace(out), err
}

func (m *bootedMachine) must(script string) string {
	m.t.Helper()
	out, err := m.run(script)
	if err != nil {
		m.t.Fatal(err)
	}
	return out
}

func (m *bootedMachine) await(script, want string) {
	m.t.Helper()
	m.rack.Eventually(script+" to print "+want, fleet.Converge, func() error {
		got, err := m.run(script)
		if err == nil && got != want {
			err = fmt.Errorf("the script printed %q", got)
		}
		return err
	})
}

// follow runs the blocks of a page that name a test.
func (m *bootedMachine) follow(page, test string) {
	m.t.Helper()
	for _, b := range story.BlocksOf(m.t, page, test) {
		if b.File != "" {
			b.Write(m.t, m.rack.Nodes[0].Dir+"/var/page")
			m.must("install -D -m 644 /var/page" + b.File + " " + b.File)
		}
		for _, e := range b.Commands {
			e.Check(m.t, 0, m.must(e.Command)+"\n")
		}
	}
}

// checkInstalled checks the installed files, and that a task survives every restart or stop of the
// unit.
func (m *bootedMachine) checkInstalled(prefix string) {
	m.must(`cd ` + prefix + `/share
		zgrep -q replicas man/man1/muster-service-create.1.gz
		. bash-completion/completions/muster; complete -p muster
		for part in containerd/v2 opencontainers/runc restic/restic hashicorp/raft libseccomp-dev uplot xterm/xterm; do
			grep -q "$part@" doc/muster/sbom.cdx.json
			grep -q "^==== .*$part " doc/muster/THIRD-PARTY-LICENSES
		done
		test -f /etc/ufw/applications.d/muster
		perl -e 'do "/etc/needrestart/conf.d/muster.conf"; %rc = %{$nrconf{override_rc}}; exit !grep { "muster.service" =~ $_ && !$rc{$_} } keys %rc'
		for file in firewalld/services/muster.xml systemd/network/05-muster.network {sysctl.d,systemd/networkd.conf.d,NetworkManager/conf.d}/60-muster.conf; do
			test -f /etc/$file -o -f /usr/lib/$file
		done
		systemctl is-enabled muster`)
	addr := m.rack.Nodes[0].Addr.String()
	m.must(`muster swarm init --advertise-addr ` + addr + `
		muster image load -i /var/nginx.tar
		muster service create -q --name web -p 8111:80 --update-monitor 0s nginx:latest`)
	// The start time of the task's process, and the IDs of all tasks so far.
	const task = "muster exec web.1 cat /proc/1/stat | cut -d' ' -f22; muster service ps -q web"
	before := m.must(task)
	for _, action := range []string{
		"systemctl restart muster",
		"mv /var/next " + prefix + "/bin/muster; muster swarm upgrade --monitor 0s; test $(systemctl show --value -p NRestarts muster) = 0",
		"kill -9 $(" + daemonPID + ")",
		"systemctl stop muster; test $(systemctl show --value -p Result muster) = success; curl -fsm 10 " + addr + ":8111; systemctl start muster",
	} {
		m.must(action)
		m.await(task, before)
		m.await("muster node ls --format {{.Status}}", "Ready")
	}
	m.await("muster version --format {{.Server.Version}}", upgrade.NextVersion)
	m.await("grep -ls '(muster) Z' /proc/*/stat || true", "")
}
