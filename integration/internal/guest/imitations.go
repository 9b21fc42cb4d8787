package guest

import (
	"regexp"
)

// signalInExec applies the setting of Ubuntu 25.10, with which an exec gets a stacked AppArmor label.
func (s *scenario) signalInExec() {
	s.must("sysctl kernel.apparmor_restrict_unprivileged_unconfined=1")
	s.expect(`muster exec task.1 sh -c 'grep -o "//&muster-default" /proc/self/attr/current; sleep 99 & kill $! && echo killed'`,
		"//&muster-default\nkilled")
	s.must("sysctl kernel.apparmor_restrict_unprivileged_unconfined=0")
}

// replaceProfile loads another profile under muster's name, as an older version leaves it in the kernel.
func (s *scenario) replaceProfile() {
	s.must(`echo 'profile muster-default flags=(attach_disconnected,complain) { file, }' | apparmor_parser -r; systemctl restart muster`)
	s.await("grep ^muster-default /sys/kernel/security/apparmor/profiles", "muster-default (enforce)")
}

// runNeedrestart replaces the binary and lets needrestart restart services, as Ubuntu does after each run of apt.
func (s *scenario) runNeedrestart() {
	const restarts = `before=$(systemctl show -P MainPID muster); needrestart -r a -l >&2
		[ $before = $(systemctl show -P MainPID muster) ] || echo restarted`
	s.must("cp /usr/bin/muster /usr/bin/muster.new; mv /usr/bin/muster.new /usr/bin/muster")
	s.expect(restarts, "")
	s.must("rm /etc/needrestart/conf.d/muster.conf")
	s.expect(restarts, "restarted")
	s.awaitHealthy()
}

// bootReducedKernel boots without the memory cgroup, like Raspberry Pi OS, and without two modules.
func (s *scenario) bootReducedKernel() {
	s.muster("service rm everywhere")
	s.must(`systemctl disable docker docker.socket; printf 'install %s /bin/false\n' vxlan nft_fib_ipv6 >/etc/modprobe.d/test.conf`)
	s.kernelArgs = "cgroup_disable=memory"
	s.reboot()
	for _, missing := range []string{"cgroup_enable=memory", "CONFIG_VXLAN", "CONFIG_NFT_FIB_IPV6"} {
		s.awaitOutput(missing, "findings")
	}
	s.awaitServed(containerPort, s.host.Addr)
	s.awaitOutput("ran", "run --rm -m 64m --memory-reservation 32m busybox:latest echo ran")

	s.must("sed -i /vxlan/d /etc/modprobe.d/test.conf")
	s.awaitOutput("ready", "node inspect -f {{.Status.State}} self")
	const create = "service create -d --constraint node.role==manager "
	s.muster(create+"--name reserved --reserve-memory 32m -e SIGNAL=TERM -p %d:80 web:1.0", encryptedPort)
	s.awaitServed(encryptedPort, s.host.Addr, s.second.Addr)
	s.muster(create + "--name limited --limit-memory 64m web:1.0")
	s.awaitOutput("Rejected.*cgroup_enable=memory", "service ps --no-trunc limited")
}

// awaitOutput repeats a command of the client until its output matches a pattern, whatever its exit status.
func (s *scenario) awaitOutput(pattern, command string) {
	s.t.Helper()
	s.eventually(command, pattern, func() (string, error) {
		out, err := s.try("%s", command)
		if regexp.MustCompile(pattern).MatchString(out) {
			return pattern, nil
		}
		return out, err
	})
}
