package services

import (
	"fmt"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestHostResources exhausts the resources that a node does not share with the other nodes of this host.
func TestHostResources(t *testing.T) {
	t.Parallel()
	rack := nodes.Build(t, nodes.Config{Nodes: 1})
	node := rack.Nodes[0]
	if err := unix.Mount("tmpfs", node.RunDir(), "tmpfs", 0, "size=16m,mode=700"); err != nil {
		t.Fatal(err)
	}
	fleet.Make(rack, t, 1).Load(pack.Busybox("busybox:latest"))
	daemon, err := node.Process("muster", "daemon")
	if err != nil {
		t.Fatal(err)
	}
	client := dockerrack.Client(t, node).With("TESTDATA="+dockerrack.Testdata(""), "RUN="+node.RunDir(), "CGROUP="+node.Cgroup(), fmt.Sprint("DAEMON=", daemon.PID))
	dockerrack.RunScript(t, client, `muster run -d --name app busybox sh -c 'for i in $(seq 90); do sleep 1d & done; wait'`)
	for _, row := range []struct{ name, script string }{
		{"log of runc", `
			for i in $(seq 40); do fails 'not found' muster exec app missing; done
			test "$(cat $RUN/containerd/state/*/*/*/log.json | wc -c)" -lt 4096`},
		{"default reserve", `
			all=$(awk '/MemTotal/ { print $2 - 1024 }' /proc/meminfo)
			timeout 60 muster service create -q --name large --reserve-memory ${all}k --update-monitor 0s --stop-grace-period 1s busybox sleep 1d
			muster service rm large
			# The next row needs a file system in which nothing frees space.
			eventually sh -c 'test "$(ls -d $RUN/containerd/state/*/*/*/ | wc -l)" = 1'`},
		{"run directory", `
			muster service create -q --name checked --health-cmd true --health-interval 1s --health-retries 1 --update-monitor 0s busybox sleep 1d
			task=$(running checked '{{.ID}}')
			cat /dev/zero >$RUN/big || true
			muster service create -d --name late --restart-condition none busybox sleep 1d
			eventually prints '*run directory is full*' muster service ps --no-trunc late
			eventually prints '*du -x /run*' sh -c 'muster service why late 2>&1 | tr -s " \n" " "'
			sleep 3 # for several health checks
			fails 'the run directory is full' muster exec app true
			fails 'out of space' muster node doctor
			rm $RUN/big
			eventually muster node doctor
			muster exec app true
			prints "$task" running checked '{{.ID}}'
			muster service rm checked late`},
		{"process IDs", `
			max=$(ls /sys/fs/cgroup$CGROUP/pids.max /sys/fs/cgroup/pids$CGROUP/pids.max 2>/dev/null || true)
			echo 100 >$max
			eventually prints '*process IDs*container app*' sh -c 'muster node doctor 2>&1 | tr -s " \n" " "'
			echo max >$max
			eventually muster node doctor`},
		{"file descriptors", `
			soft=$(prlimit --pid $DAEMON --nofile --noheadings --raw --output SOFT)
			prlimit --pid $DAEMON --nofile=$(($(ls /proc/$DAEMON/fd | wc -l) * 115 / 100)):
			eventually prints '*out of file descriptors*' sh -c 'muster node doctor 2>&1 | tr -s " \n" " "'
			prlimit --pid $DAEMON --nofile=$soft:
			eventually muster node doctor`},
	} {
		t.Run(row.name, func(t *testing.T) { dockerrack.RunScript(t, client, row.script) })
	}
}
