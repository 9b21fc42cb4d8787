package guest

import (
	"strings"
	"testing"

	"github.com/muster/muster/integration/nodes/kubectl"
)

// Debian13Host runs the README's commands on a host where Docker runs.
func Debian13Host(t *testing.T) {
	t.Helper()
	s := start(t, platform{"trixie", "amd64", "bin"})
	s.follow(t, []step{
		{name: "Docker", run: s.startDocker},
		{name: "install", run: s.install},
		{name: "build and run", run: s.buildAndRun},
		{name: "service", run: s.createService},
		{name: "limits and confinement", run: s.checkConfinement},
		{name: "signals in exec", run: s.signalInExec},
		{name: "outdated AppArmor profile", run: s.replaceProfile},
		{name: "needrestart", run: s.runNeedrestart},
		{name: "pod", run: s.restartInPod},
		{name: "rolling update", run: s.rollService},
		{name: "second node", run: s.joinSecondNode},
		{name: "encrypted network", run: s.encryptNetwork},
		{name: "reboot", run: s.rebootRunning},
		{name: "reduced kernel", run: s.bootReducedKernel},
	})
}

// ARM64Host runs the README's commands with the arm64 package. The second node is amd64.
func ARM64Host(t *testing.T) {
	t.Helper()
	s := start(t, platform{"trixie", "arm64", "bin/arm64"})
	s.follow(t, []step{
		{name: "install", run: s.install},
		{name: "build and run", run: s.buildAndRun},
		{name: "service", run: s.createService},
		{name: "limits and confinement", run: s.checkConfinement},
		{name: "second node", run: s.joinSecondNode},
		{name: "rolling update", run: s.rollService},
		{name: "reboot", run: s.rebootRunning},
	})
}

func (s *scenario) startDocker() {
	s.must("systemctl enable --now docker")
	s.expect("iptables -S FORWARD | head -1", "-P FORWARD DROP")
}

func (s *scenario) rollService() {
	s.muster("service update -q --env-add ROLLED=yes task")
	s.eventually("the new task", "yes", func() (string, error) { return s.try("exec task.1 awk BEGIN{print(ENVIRON[\"ROLLED\"])}") })
	s.await(serverPIDs+" | wc -l", "2")
	s.checkStopped("task")
	s.awaitServed(servicePort, s.host.Addr)
}

// restartInPod runs a pod whose container exceeds its memory limit once. The restarted container needs a new systemd
// scope, and must find its emptyDir, its token and the other container's process.
func (s *scenario) restartInPod() {
	s.must("mkdir -p /etc/muster; echo 'kube-addr: :6443' >/etc/muster/daemon.yaml; systemctl restart muster")
	s.awaitHealthy()
	k := kubectl.FromConfig(s.t, &s.client.Namespace, s.muster("kube config --server https://%s:6443", s.host.Addr))
	await := func(want string, args ...string) {
		s.eventually("kubectl "+args[0], want, func() (string, error) {
			r := k.Run("", args...)
			return strings.TrimSpace(r.Stdout + r.Stderr), nil
		})
	}
	await("namespace/default", "get", "namespace", "default", "-o", "name")
	k.Must("create", "--validate=false", "-f", testdata("pod.yaml"))
	await("1 OOMKilled", "get", "pod", "pair", "-o", "jsonpath={.status.containerStatuses[0].restartCount} {..lastState.terminated.reason}")
	await("kept\n33554432\nshared\ntoken", "logs", "pair", "-c", "main")
	k.Must("delete", "pod", "pair", "--wait=false")
	s.await("pgrep -xf 'sleep 3000' || true", "")
}
