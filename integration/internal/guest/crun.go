package guest

import (
	"strings"

	"github.com/muster/muster/integration/needs"
)

// selectCrun configures Debian 13's crun, which needs its own C library. The guest's crun is too old, and conda-forge's
// supports neither systemd nor cgroup v2.
const selectCrun = `lib=/mnt/debian13-crun/usr/lib/x86_64-linux-gnu
cat >/usr/local/bin/crun <<END
#!/bin/sh
exec $lib/ld-linux-x86-64.so.2 --library-path $lib /mnt/debian13-crun/usr/bin/crun "\$@"
END
chmod +x /usr/local/bin/crun
mkdir -p /etc/muster; echo 'oci-runtime: crun' >/etc/muster/daemon.yaml; systemctl restart muster`

// runWithCrun checks that a container gets the same confinement, limits and scope from crun as from runc.
func (s *scenario) runWithCrun() {
	needs.Cached(s.t, "debian13-crun")
	s.loadBusybox()
	want := strings.ReplaceAll(s.describeNewContainer(), "libcontainer", "libcrun")
	s.must(selectCrun)
	if got := s.describeNewContainer(); got != want {
		s.t.Errorf("with crun:\n%s\nwant:\n%s", got, want)
	}
	s.runOutOfMemory()
	s.must("rm /etc/muster/daemon.yaml; systemctl restart muster")
}

// describeNewContainer runs and updates a container, and returns the settings that its runtime has applied. The reload
// resets any limit that the runtime did not pass to systemd.
func (s *scenario) describeNewContainer() string {
	id := s.muster("run -d -m 64M --memory-swap 80M --memory-reservation 32M --cpus 0.5 --pids-limit 50 " +
		"--stop-signal USR1 --stop-timeout 50 busybox:latest sleep 2000")
	profiles := s.muster("exec %s cat /proc/1/attr/current /proc/self/attr/current", id)
	describe := `systemctl daemon-reload; cd /sys/fs/cgroup/muster.slice/*/muster-` + id + `.scope
		grep . memory.max memory.swap.max memory.low cpu.max pids.max
		systemctl show -p Description,Before,After,KillSignal,TimeoutStopUSec ${PWD##*/} | tr ' =' '\n' | grep -v ` + id + ` | sort`
	created := s.must(describe)
	s.muster("update -m 96M --memory-swap 96M %s", id)
	updated := s.must(describe)
	s.muster("rm -f %s", id)
	return profiles + "\n" + created + "\n" + updated
}
