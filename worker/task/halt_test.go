package task

import (
	"testing"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

func TestPodHaltsForAHostShutdown(t *testing.T) {
	halt := func(n *node) {
		n.t.Helper()
		n.launch(kubePod(onFailure))
		close(n.hostStopping)
		n.after(time.Hour, "running [] 0000")
		if s := n.last(); !s.GetUnready() || !n.ctl.Snapshot().Halted {
			n.t.Errorf("status = %v, want an unready task that has halted", s)
		}
	}
	onNode(t, "reboot", func(n *node) {
		halt(n)
		if got := n.calls("Signal"); len(got) != 3 || got[2] != "proxy" {
			n.t.Errorf("signaled %v, want all containers and the sidecar last", got)
		}
		n.stop()
		n.fake.Reboot()
		n.run(n.fake, kubePod(onFailure), n.saved)
		n.after(time.Minute, "serving [t1 t1.proxy t1.second] 1101")
		if got := n.startsAfterLaunch(); got != "proxy setup main second" {
			n.t.Errorf("started %q, want all containers in order", got)
		}
	})
	onNode(t, "only the daemon restarts", func(n *node) {
		halt(n) // each process exits with status 0
		n.stop()
		n.run(n.fake, kubePod(onFailure), n.saved)
		n.after(time.Minute, "serving [t1 t1.proxy t1.second] 1101")
	})
	onNode(t, "deleted", func(n *node) {
		halt(n)
		deleted := kubePod(onFailure)
		deleted.Desired = lifecycle.Shutdown
		n.order(deleted)
		n.after(time.Minute, "shutdown [] 0000")
	})
	onNode(t, "connections drain first", func(n *node) {
		task := kubePod(always)
		task.Metadata, task.Ports = &clusterpb.TaskMetadata{}, []*clusterpb.Port{{Target: 80}}
		n.launch(task)
		n.setConnections(1)
		close(n.hostStopping)
		n.after(5*time.Second, "running [t1 t1.proxy t1.second] 0000")
		n.setConnections(0)
		n.after(time.Second, "running [] 0000")
	})
	onNode(t, "during a backoff", func(n *node) {
		n.launch(kubePod(onFailure))
		n.exit("t1", 1)
		close(n.hostStopping)
		n.after(time.Hour, "running [] 0000")
		if !pod.AwaitsRestart(pod.MainStatus(n.last())) {
			n.t.Errorf("status = %v, want a pending restart", n.last())
		}
	})
	onNode(t, "other pods serve until the managers stop them", func(n *node) {
		n.launch(kubePod(always))
		close(n.hostStopping)
		n.after(time.Hour, "serving [t1 t1.proxy t1.second] 0000")
	})
}
