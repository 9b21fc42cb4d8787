package guest

import (
	"fmt"
	"strings"
	"testing"
)

// DebianResources exhausts the resources that need a kernel of their own.
func DebianResources(t *testing.T) {
	t.Helper()
	s := start(t, platform{"bookworm", "amd64", "bin"})
	s.follow(t, []step{{"install", s.installWithSmallConntrackTable}})
	if t.Failed() {
		return
	}
	for _, independent := range []step{
		{"run directory", s.fillRunDirectory},
		{"memory leak", s.leakMemory},
		{"little memory", s.fillMemory},
		{"conntrack", s.fillConntrackTable},
	} {
		s.follow(t, []step{independent})
	}
}

// repair runs a script that ends a shortage, even after a failure. The findings must end too.
func (s *scenario) repair(script string) {
	s.t.Helper()
	s.must(script)
	s.awaitHealthy()
	s.muster("exec bystander true")
}

func (s *scenario) installWithSmallConntrackTable() {
	s.must("modprobe nf_conntrack; sysctl -w net.netfilter.nf_conntrack_max=8192")
	s.install()
	s.loadBusybox()
	s.muster("swarm init --advertise-addr %s", s.host.Addr)
	s.muster("swarm update --dispatcher-heartbeat 30s")
	s.muster("run -d --name bystander busybox:latest sleep 1d")
}

// awaitFinding waits until "node doctor" prints each of the texts.
func (s *scenario) awaitFinding(texts ...string) {
	s.t.Helper()
	s.eventually(fmt.Sprint("a finding with ", texts), "", func() (string, error) {
		out, _ := s.try("node doctor") // it fails if there is a finding
		for _, text := range texts {
			if !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
				return "the output: " + out, nil
			}
		}
		return "", nil
	})
}

func (s *scenario) fillConntrackTable() {
	s.await("[ $(sysctl -n net.netfilter.nf_conntrack_max) -gt 200000 ]", "")
	defer s.repair("sysctl -w net.netfilter.nf_conntrack_max=100000")
	// The table gets only to 90%, so that the test's own connections still work.
	s.must(`sysctl -w net.netfilter.nf_conntrack_udp_timeout=3600 net.netfilter.nf_conntrack_max=1000
		port=20000; while [ $(</proc/sys/net/netfilter/nf_conntrack_count) -lt 900 -a $port -lt 22000 ]; do echo >/dev/udp/127.0.0.1/$((port++)); done`)
	s.awaitFinding("out of connection tracking entries")
}

func (s *scenario) fillRunDirectory() {
	defer s.repair("rm /run/big")
	s.must("fallocate -l $(($(df -B1 --output=avail /run | tail -1) - 4000000)) /run/big")
	s.awaitFinding("running out of space for /run/muster")
	s.must("cat /dev/zero >>/run/big || true")
	if _, err := s.try("exec bystander true"); err == nil || !strings.Contains(err.Error(), "the run directory is full") {
		s.t.Errorf("exec: %v, want the full run directory", err)
	}
	s.awaitFinding("host: out of space for /run/muster")
}

// fillMemory leaves less memory than the threshold of the warning. A file takes most of it, because that is faster.
func (s *scenario) fillMemory() {
	defer s.repair("rm -f /dev/shm/big; muster service rm hog")
	s.must("muster service create -d --name hog --stop-grace-period 1s busybox:latest sh -c 'dd if=/dev/zero bs=600M | sleep 1d'")
	s.await("[ $(ps -C dd -o rss=) -gt 610000 ]", "")
	s.must(`mount -o remount,size=2G /dev/shm; fallocate -l $(awk '/MemAvailable/ { print $2 - 140000 }' /proc/meminfo)K /dev/shm/big`)
	s.awaitFinding("out of memory; the largest user is task", "of hog")
}

// leakMemory runs a task that has no limit. The limit of the slice, not the host, must stop it.
func (s *scenario) leakMemory() {
	const pids = "pgrep -x containerd; systemctl show --value -p MainPID muster"
	before := s.must(pids)
	defer s.repair("muster service rm leak")
	s.muster("service create -d --name leak --restart-condition none busybox:latest dd if=/dev/zero of=/dev/null bs=1900M")
	s.eventually("the OOM kill", "exit status 137: OOM killed (the node ran out of memory)", func() (string, error) {
		out, err := s.try("service ps --no-trunc --format {{.Error}} leak")
		cause, _, _ := strings.Cut(strings.Trim(out, `"`), ": not restarted")
		return cause, err
	})
	s.expect("dmesg | grep -o 'constraint=[A-Z_]*' | sort -u", "constraint=CONSTRAINT_MEMCG")
	s.expect(pids, before)
}
