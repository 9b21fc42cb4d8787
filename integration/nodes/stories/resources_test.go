package stories

import (
	"fmt"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestHostResources exhausts the resources that a node does not share with the other nodes of this host.
func TestHostResources(t *testing.T) {
	t.Parallel()
	needs.Long(t)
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
	client := dockerOn(t, node).With("TESTDATA="+dockerTestdata(""), "RUN="+node.RunDir(), "CGROUP="+node.Cgroup(), fmt.Sprint("DAEMON=", daemon.PID))
	runScript(t, client, `muster run -d --name app busybox sh -c 'for i in $(seq 90); do sleep 1d & done; wait'`)
	for _, row := range []struct{ name, script string }{
		{"log of runc", `
			for i in $(seq 40); do fails 'not found' muster exec app missing; done
			test "$(cat $RUN/containerd/state/*/*/*/log.json | wc -c)" -lt 4096`},
		{"run directory", `
			cat /dev/zero >$RUN/big || true
			fails 'the run directory is full' muster exec app true
			fails 'out of space' muster node doctor
			rm $RUN/big
			eventually muster node doctor
			muster exec app true`},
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
		t.Run(row.name, func(t *testing.T) { runScript(t, client, row.script) })
	}
}
