package scenario

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/muster/muster/integration/cluster"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/volume"
)

// Database is the service db, whose volume data starts on w1. Each task appends a line to a file in
// the volume when it is signaled to stop. A move must not miss this last write.
type Database struct {
	*cluster.Cluster
	Ctx context.Context

	mu      sync.Mutex
	written string
}

// Muster runs a command on a follower, if there is one.
func (d *Database) Muster(status int, input, line string) cluster.Output {
	d.T().Helper()
	leader := d.Leader()
	out := append(d.Others(leader), leader)[0].MusterWith(d.Ctx, input, strings.Fields(line)...)
	if out.Status != status {
		d.T().Fatalf("%s: exit status %d, want %d: %s", line, out.Status, status, out.Err)
	}
	return out
}

// Content returns the file's content in a node's copy of the volume.
func (d *Database) Content(on *cluster.Node) string {
	content, _ := os.ReadFile(filepath.Join(cluster.VolumeDir(on, "data"), "log"))
	return string(content)
}

// Write appends a line to the file in a node's copy of the volume.
func (d *Database) Write(on *cluster.Node, line string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.written += line + "\n"
	if err := os.WriteFile(filepath.Join(cluster.VolumeDir(on, "data"), "log"), []byte(d.Content(on)+line+"\n"), 0o600); err != nil {
		d.T().Error(err)
	}
}

// Move returns the volume's latest move.
func (d *Database) Move() *clusterpb.VolumeMove {
	v, _ := d.State().Volume("data")
	return v.GetMove()
}

// AwaitMove waits for the move to finish. It checks that only one node has the volume, and that this node has all
// written data and runs the task. It returns that node and the other worker.
func (d *Database) AwaitMove() (home, other *cluster.Node) {
	d.T().Helper()
	d.Within(5*time.Minute, "the move to finish", func() bool { return !volume.Moving(d.Move()) })
	home, other = d.Node(d.Move().GetTarget()), d.Node(d.Move().GetSource())
	if d.Move().GetPhase() == volume.Failed {
		home, other = other, home
	}
	d.Eventually("one task and one copy, on "+home.Name, func() bool {
		left, _ := filepath.Glob(filepath.Join(cluster.VolumeDir(other, "data"), "../../.incoming/*"))
		serving := d.Serving("db")
		return len(serving) == 1 && serving[0].GetNodeId() == home.ID && len(left) == 0 && d.Content(other) == "" &&
			lifecycle.Connected(NodeIn(d.State(), home)) && lifecycle.Connected(NodeIn(d.State(), other))
	})
	d.mu.Lock()
	defer d.mu.Unlock()
	if got := d.Content(home); got != d.written {
		d.T().Fatalf("%s has %q, want the written data %q", home.Name, got, d.written)
	}
	return home, other
}

// FetchAs requests the data of the current move from w1, with another node's identity.
func (d *Database) FetchAs(n *cluster.Node) error {
	own, err := n.Credentials()
	if err != nil {
		return err
	}
	conn, err := n.Connect(d.Nodes["w1"], own)
	if err != nil {
		return err
	}
	defer conn.Close()
	return CallMethod(d.Ctx, conn, nodepb.VolumeDataService_FetchVolume_FullMethodName,
		&nodepb.FetchVolumeRequest{Name: "data", MoveId: d.Move().GetId(), Pass: nodepb.FetchVolumeRequest_PASS_BASE})
}
