package guest

import (
	"fmt"
	"net/netip"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/internal/manual"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/pack"
)

const (
	servicePort, containerPort, encryptedPort = 8111, 8080, 8112

	installPage = "guides/install.md"
	// serverPIDs prints the PIDs of the containers' main processes.
	serverPIDs = "pgrep -xf 'sh /serve'"
)

// scenario is the state that the steps share.
type scenario struct {
	*guest
	second  *nodes.Node
	outside *outside
}

// DebianHost follows the install page and the README. Each step builds on the previous ones.
func DebianHost(t *testing.T) {
	t.Helper()
	s := start(t, platform{"bookworm", "amd64", "bin"})
	s.follow(t, []step{
		{"install", s.install},
		{"ufw", s.enableUFW},
		{"build and run", s.buildAndRun},
		{"service", s.createService},
		{"closed port", s.checkClusterPortIsClosed},
		{"limits and confinement", s.checkConfinement},
		{"snapshot", s.takeSnapshot},
		{"daemon restart", s.restartDaemon},
		{"frozen daemon", s.freezeDaemon},
		{"networkd restart", s.restartNetworkd},
		{"out of memory", s.runOutOfMemory},
		{"crun", s.runWithCrun},
		{"names", s.resolveNames},
		{"idle journal", s.awaitIdleJournal},
		{"second node", s.joinSecondNode},
		{"encrypted network", s.encryptNetwork},
		{"firewalld", s.switchToFirewalld},
		{"reboot", s.rebootRunning},
		{"reboot without the daemon", s.rebootStopped},
		{"failed start", s.failToStart},
		{"removal", s.removePackage},
	})
}

type step struct {
	name string
	run  func()
}

// follow runs steps until one fails.
func (s *scenario) follow(t *testing.T, steps []step) {
	t.Helper()
	for _, step := range steps {
		passed := t.Run(step.name, func(t *testing.T) {
			s.t = t
			step.run()
		})
		if !passed {
			return
		}
	}
}

func start(t *testing.T, p platform) *scenario {
	t.Helper()
	if runtime.GOARCH != "amd64" {
		t.Skip("needs an amd64 host")
	}
	needs.Runtime(t, "muster", "muster-builder", "muster-container", "tools/manual", "tools/sbom", "tools/nfpm")
	needs.Cached(t, "vm-"+p.suite+"-"+p.arch)
	dist := t.TempDir()
	release := exec.Command("sh", "-ec", `PACKAGES=deb GZIP_LEVEL=1 SOURCE_DATE_EPOCH=1700000000 tools/release/pack 1.2.0 "$0" "$1"; rm "$0"/*.tar.*
		[ ! -d .cache/debian13-crun ] || cp -a .cache/debian13-crun "$0"`, dist, p.arch+"="+p.bin)
	release.Dir = checkout.Dir()
	if out, err := release.CombinedOutput(); err != nil {
		t.Fatalf("pack: %v\n%s", err, out)
	}
	rack := nodes.Build(t, nodes.Config{Nodes: 1, Spare: 1})
	return &scenario{outside: serveOutside(t, rack.Clients[0]), second: rack.Nodes[0], guest: boot(t, rack, p, dist)}
}

func (s *scenario) install() {
	s.t.Logf("Linux %s", s.must("uname -r"))
	s.must(strings.ReplaceAll(manual.Commands(s.t, installPage, "On Debian and Ubuntu"), "amd64", s.arch))
}

// reloadFirewalld makes the D-Bus call of "firewall-cmd --reload" without its fixed timeout of 25 s. On a slow host,
// every reload in the guest exceeds that.
const reloadFirewalld = "busctl --timeout=900 call org.fedoraproject.FirewallD1 /org/fedoraproject/FirewallD1 org.fedoraproject.FirewallD1 reload"

// configureFirewall runs a firewall section of the install page. The commands are idempotent. They are retried, because
// the emulated firewalld can be so slow that firewall-cmd times out.
func (s *scenario) configureFirewall(heading string) {
	commands := strings.ReplaceAll(manual.Commands(s.t, installPage, heading), "firewall-cmd --reload", reloadFirewalld)
	s.await("exec >/dev/null; NODES="+s.second.Addr.String()+commands, "")
}

// checkClusterPortIsClosed proves that the firewall is active.
func (s *scenario) checkClusterPortIsClosed() {
	if _, err := s.client.Output(s.t.Context(), "timeout", "5", "bash", "-c", fmt.Sprintf(": </dev/tcp/%s/2377", s.host.Addr)); err == nil {
		s.t.Error("a host outside the cluster can connect to port 2377")
	}
}

func (s *scenario) enableUFW() {
	s.configureFirewall("With ufw")
	s.must("ufw allow 22/tcp; ufw --force enable")
}

// reportsStop returns options that make a container request /NAME from the outside server when it is stopped.
func (s *scenario) reportsStop(name, signal string) string {
	return fmt.Sprintf("--name %s --stop-signal %s -e SIGNAL=%[2]s -e ON_STOP=http://%s/%[1]s", name, signal, s.client.Addr)
}

// awaitServed waits until the client gets the page that the build downloaded, on each address.
func (s *scenario) awaitServed(port uint16, addrs ...netip.Addr) {
	s.t.Helper()
	for _, addr := range addrs {
		url := "http://" + netip.AddrPortFrom(addr, port).String()
		s.eventually(url, "outside", func() (string, error) { return s.client.Get(url) })
	}
}

func (s *scenario) loadBusybox() {
	if s.arch != runtime.GOARCH {
		s.must(`cd $(mktemp -d); install -D /usr/bin/busybox bin/busybox; chroot . /bin/busybox --install -s /bin
			tar -c . | muster image import - busybox:latest`)
		return
	}
	busybox, err := pack.Debian(s.t.Context(), pack.DefaultCache(), pack.Busybox("busybox:latest"))
	if err != nil {
		s.t.Fatal(err)
	}
	s.muster("image load -i %s", busybox)
}

func (s *scenario) buildAndRun() {
	s.loadBusybox()
	s.muster("build -t web:1.0 %s", testdata("web"))
	s.muster("run -d -p %d:80 --restart always --stop-timeout 50 %s web:1.0", containerPort, s.reportsStop("standalone", "USR1"))
	s.awaitServed(containerPort, s.host.Addr)
}

func (s *scenario) createService() {
	s.muster("swarm init --advertise-addr %s", s.host.Addr)
	s.muster("swarm update --dispatcher-heartbeat 30s")
	s.muster("service create -q -p %d:80 --update-monitor 0s --stop-grace-period 50s %s "+
		"--limit-memory 64M --reserve-memory 32M --limit-cpu 0.5 --limit-pids 50 web:1.0", servicePort, s.reportsStop("task", "USR2"))
	s.awaitServed(servicePort, s.host.Addr, s.host.Addr6)
	s.awaitHealthy()
}

func (s *scenario) awaitHealthy() {
	s.t.Helper()
	nodes.Eventually(s.t, "node doctor to find nothing", timeout, func() error {
		_, err := s.try("node doctor")
		return err
	})
}

func (s *scenario) checkLimits() {
	const task = "pid=$(pgrep -nxf 'sh /serve'); cd /sys/fs/cgroup$(cut -d: -f3 /proc/$pid/cgroup)\n"
	s.expect(task+"cat memory.max memory.low cpu.max pids.max", "67108864\n33554432\n50000 100000\n50")
	// Check the ancestor cgroups too, because their memory.low caps the task's memory protection.
	s.expect(task+`while cd ..; [ $PWD != /sys/fs/cgroup ]; do
		low=$(<memory.low); [ $low = max ] || [ $low -ge 33554432 ] || echo $PWD $low; done`, "")
}

func (s *scenario) checkConfinement() {
	s.checkLimits()
	for pid := range strings.FieldsSeq(s.must(serverPIDs)) {
		s.expect("cat /proc/"+pid+"/attr/current", "muster-default (enforce)")
		s.expect("awk '/Max processes/ { print $3 }' /proc/"+pid+"/limits", "unlimited")
		s.expect("systemctl show --value -p ActiveState $(ps -o unit= "+pid+")", "active")
	}
}

func (s *scenario) restartDaemon() {
	before := s.must(serverPIDs)
	s.must("systemctl daemon-reload; systemctl stop muster")
	s.awaitServed(servicePort, s.host.Addr)
	s.awaitServed(containerPort, s.host.Addr)
	s.must("systemctl start muster")
	s.awaitHealthy()
	s.expect(serverPIDs, before)
	s.checkLimits()
	s.expect("journalctl -b -o cat -u muster | grep -E 'left-over|remains running|drifted' || true", "")
}

// freezeDaemon checks that the watchdog restarts a frozen daemon, and nothing else. It has not fired before, although the
// emulated guest is short of CPU.
func (s *scenario) freezeDaemon() {
	const timeouts = "journalctl -b -o cat -u muster | grep -c 'Watchdog timeout' || true"
	s.expect(timeouts, "0")
	before := s.must(serverPIDs)
	daemon := s.must("systemctl show --value -p MainPID muster")
	s.must("kill -STOP " + daemon)
	s.await(timeouts, "1")
	s.provokedKill = "muster.service: Killing process " + daemon + " (muster) with signal SIGABRT."
	s.await("test -e /proc/"+daemon+" || systemctl is-active muster", "active")
	s.awaitHealthy()
	s.awaitServed(servicePort, s.host.Addr)
	s.expect(serverPIDs, before)
}

// restartNetworkd checks that muster's rules and routes survive a restart of networkd. It stops the daemon
// first, so that the daemon cannot repair them.
func (s *scenario) restartNetworkd() {
	const state = "for family in -4 -6; do ip $family rule; ip $family route show table all proto 109; done"
	s.must("systemctl stop muster")
	before := s.must(state)
	if !strings.Contains(before, "proto 109") {
		s.t.Fatalf("muster has no routing rules:\n%s", before)
	}
	s.must("systemctl restart systemd-networkd; /usr/lib/systemd/systemd-networkd-wait-online")
	s.expect(state, before)
	s.must("systemctl start muster")
}

// runOutOfMemory checks that an OOM kill is reported. To detect the kill, the daemon has to read the counters
// of a cgroup whose last process has exited.
func (s *scenario) runOutOfMemory() {
	id := s.muster("run -d -m 16M busybox:latest tail /dev/zero")
	s.eventually("the OOM kill", "exited,true", func() (string, error) {
		return s.try("container inspect -f {{.State.Status}},{{.State.OOMKilled}} %s", id)
	})
	s.muster("rm %s", id)
	s.await("find /sys/fs/cgroup -name '*"+id+"*'", "")
}

// resolveNames resolves two names from inside a task. One name is in /etc/hosts, so only systemd-resolved can resolve
// it, not the upstream name server.
func (s *scenario) resolveNames() {
	s.must("echo " + s.client.Addr.String() + " local.example >>/etc/hosts")
	for _, name := range []string{outsideName, "local.example"} {
		s.eventually("a task to reach "+name, "outside", func() (string, error) { return s.try("exec task.1 wget -qO- http://%s/", name) })
	}
}

// awaitIdleJournal waits until the journal stays silent for longer than the interval of any of the daemon's
// periodic checks.
func (s *scenario) awaitIdleJournal() {
	const period = 75 * time.Second
	s.await(fmt.Sprintf("journalctl -q -n 1 --cursor-file /run/cursor >/dev/null; sleep %.0f; journalctl -q --cursor-file /run/cursor",
		period.Seconds()), "")
}

func (s *scenario) joinSecondNode() {
	s.second.Start()
	s.second.MustMuster("swarm", "join", "--token", s.muster("swarm join-token -q worker"),
		"--advertise-addr", s.second.Addr.String(), s.host.Addr.String()+":2377")
	s.awaitServed(servicePort, s.second.Addr)
}

func (s *scenario) encryptNetwork() {
	s.muster("network create --opt encrypted safe")
	s.muster("service create -q --mode global --network safe -p %d:80 --update-monitor 0s --name everywhere busybox:latest "+
		"httpd -f -h /etc", encryptedPort)
	s.checkBothNodes()
}

// checkBothNodes sends traffic through the guest's firewall in every direction.
func (s *scenario) checkBothNodes() {
	s.t.Helper()
	s.awaitServed(servicePort, s.host.Addr, s.host.Addr6, s.second.Addr, s.second.Addr6)
	s.awaitServed(containerPort, s.host.Addr)
	tasks := strings.Fields(s.muster("service ps -q --no-trunc --filter desired-state=running everywhere"))
	if len(tasks) != 2 {
		s.t.Fatalf("the global service has the tasks %v, want two", tasks)
	}
	// Each path below is load-balanced over both tasks, so repeated requests return both hostnames.
	reachesBoth := func(desc string, get func() (string, error)) {
		seen := make(map[string]bool)
		s.eventually(desc+" to reach both tasks", "2", func() (string, error) {
			hostname, err := get()
			if err == nil {
				seen[hostname] = true
			}
			return fmt.Sprint(len(seen)), err
		})
	}
	for _, addr := range []netip.Addr{s.host.Addr, s.host.Addr6} {
		url := "http://" + netip.AddrPortFrom(addr, encryptedPort).String() + "/hostname"
		reachesBoth(url, func() (string, error) { return s.client.Get(url) })
	}
	for _, task := range tasks {
		reachesBoth("task "+task, func() (string, error) { return s.try("exec %s timeout 60 wget -qO- http://everywhere/hostname", task) })
	}
	s.awaitHealthy()
}

func (s *scenario) switchToFirewalld() {
	s.must("ufw disable; systemctl enable --now firewalld")
	s.configureFirewall("With firewalld")
	s.checkBothNodes()
	s.checkClusterPortIsClosed()
	s.muster("service rm everywhere")
	s.muster("build --no-cache -t web:2.0 %s", testdata("web"))
	s.muster("network create --driver bridge --scope local private")
	s.muster("run --rm --network private busybox:latest wget -qO- http://%s/", outsideName)
}

// checkStopped checks that each container received its stop signal once, and could still use the network afterward.
func (s *scenario) checkStopped(names ...string) {
	s.t.Helper()
	for _, name := range names {
		if n := s.outside.take("/" + name); n != 1 {
			s.t.Errorf("%s reported a graceful stop %d times, want once", name, n)
		}
	}
}

func (s *scenario) rebootRunning() {
	s.reboot()
	s.checkStopped("task", "standalone")
	s.expect("journalctl -b -1 -o cat -u muster | grep -o 'the host is shutting down[^\"]*'", "the host is shutting down: moving tasks to other nodes")
	s.awaitServed(servicePort, s.host.Addr, s.host.Addr6)
	s.awaitServed(containerPort, s.host.Addr)
}

// rebootStopped reboots the guest while the daemon is stopped, so that systemd has to stop the containers.
func (s *scenario) rebootStopped() {
	s.eventually("the node of the evacuated task", s.second.Name, func() (string, error) {
		return s.try("service ps --filter desired-state=running --format {{.Node}} task")
	})
	s.muster("service create -q --constraint node.role==manager --update-monitor 0s --stop-grace-period 50s %s web:1.0", s.reportsStop("pinned", "TERM"))
	s.must("systemctl stop muster")
	s.reboot()
	s.checkStopped("pinned", "standalone")
	s.awaitServed(containerPort, s.host.Addr)
}

// failToStart makes the daemon's start fail by configuring an address that the host does not have. It adds
// the address only after more failed starts than systemd allows by default. The daemon must then start.
func (s *scenario) failToStart() {
	s.must(`mkdir -p /etc/muster; (umask 077; cp /etc/machine-id /etc/muster/token)
		printf 'metrics-addr: 192.0.2.1:9323\nmetrics-token-file: /etc/muster/token\n' >/etc/muster/daemon.yaml`)
	s.expect("systemctl restart muster || echo failed", "failed")
	s.await("[ $(systemctl show --value -p NRestarts muster) -gt 5 ]", "")
	s.must("ip addr add 192.0.2.1/32 dev lo")
	s.await("systemctl is-active muster", "active")
}

// removePackage checks that firewalld can still load its rules after the package is removed. One of those rules names
// muster's firewalld service.
func (s *scenario) removePackage() {
	s.must("dpkg --remove muster")
	s.await(reloadFirewalld+"; firewall-cmd --list-rich-rules | grep -c muster", "1")
}
