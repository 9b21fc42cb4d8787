package vm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/muster/muster/integration/needs"
)

// TestDebianResources exhausts the resources that need a kernel of their own.
func TestDebianResources(t *testing.T) {
	needs.Long(t)
	s := start(t, platform{"bookworm", "amd64", "bin"})
	s.follow(t, []step{
		{"install", s.installWithSmallConntrackTable, false},
		{"conntrack", s.fillConntrackTable, false},
		{"run directory", s.fillRunDirectory, false},
		{"memory", s.leakMemory, false},
	})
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
	// The table gets only to 90%, so that the test's own connections still work.
	s.must(`sysctl -w net.netfilter.nf_conntrack_udp_timeout=3600 net.netfilter.nf_conntrack_max=1000
		port=20000; while [ $(</proc/sys/net/netfilter/nf_conntrack_count) -lt 900 -a $port -lt 22000 ]; do echo >/dev/udp/127.0.0.1/$((port++)); done`)
	s.awaitFinding("out of connection tracking entries")
	s.must("sysctl -w net.netfilter.nf_conntrack_max=100000")
	s.awaitHealthy()
}

func (s *scenario) fillRunDirectory() {
	s.must("fallocate -l $(($(df -B1 --output=avail /run | tail -1) - 4000000)) /run/big")
	s.awaitFinding("running out of space for /run/muster")
	s.must("cat /dev/zero >>/run/big || true")
	if _, err := s.try("exec bystander true"); err == nil || !strings.Contains(err.Error(), "the run directory is full") {
		s.t.Errorf("exec: %v, want the full run directory", err)
	}
	s.awaitFinding("host: out of space for /run/muster")
	s.must("rm /run/big")
	s.awaitHealthy()
	s.muster("exec bystander true")
}

// leakMemory runs a task whose limit is above the host's memory. The limit of the slice, not the host, must stop it.
func (s *scenario) leakMemory() {
	const pids = "pgrep -x containerd; systemctl show --value -p MainPID muster"
	before := s.must(pids)
	s.muster("service create -d --name leak --restart-condition none --limit-memory 8G busybox:latest tail /dev/zero")
	s.eventually("the OOM kill", "true", func() (string, error) {
		out, err := s.try("service ps --no-trunc --format {{.Error}} leak")
		return fmt.Sprint(strings.Contains(out, "the node ran out of memory")), err
	})
	s.expect("dmesg | grep -o 'constraint=[A-Z_]*' | sort -u", "constraint=CONSTRAINT_MEMCG")
	s.expect(pids, before)
	s.muster("exec bystander true")
	s.muster("service rm leak")
	s.awaitHealthy()
}
