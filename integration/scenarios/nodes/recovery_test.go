package nodes

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	recoverypb "github.com/muster/muster/proto/recovery/v1"
)

// TestRecover loses two of three managers and recovers the third. The two lost managers then return and form
// their own quorum while the recovered manager is down.
func TestRecover(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1, m2, m3 := scenario.Operator{Cluster: c}, c.Nodes["m1"], c.Nodes["m2"], c.Nodes["m3"]
		undisturbed := o.Serve(2, "w1", "w2")
		o.Run(m1, "swarm recover", 1, "the cluster has a quorum")
		o.Run(m1, "swarm recover --dry-run", 1, "No acknowledged write is lost")
		o.Run(c.Nodes["w1"], "swarm recover", 1, "requires a manager's state, and this node is not a manager")

		c.PowerOff(m2)
		c.PowerOff(m3)
		// The address is in another network, so m1 does not switch to it automatically.
		m1.Readdress(netip.MustParseAddr("198.51.100.77"))
		o.RunWithInput("m1", "", "swarm recover --dry-run", 0, `(?s)m2 .*manager +unreachable.*w1 .*worker +reachable.*No reachable node has seen a later write.*it is lost.*Nothing was changed`)
		o.Run(m1, "swarm recover --advertise-addr 203.0.113.1", 2, "not assigned to an interface of this host")
		o.Run(m1, "swarm health", 1, "quorum")
		o.Run(m1, "swarm recover", 0, "continues with node "+m1.ID)
		o.AwaitSessions(2*time.Second, "w1", "w2")
		o.Run(m1, "events --tail 50 --no-follow", 0, "cluster recover")
		o.RunWithInput("m1", "", "swarm health", 1, "(?s)The quorum is 1 of 1 managers, not counting 2 without a vote.*node rm --force m2")

		c.Crash(m1)
		c.Restart(m2)
		c.Restart(m3)
		c.Crash(c.Nodes["w1"]) // w1 must have persisted the recovery notification
		c.Restart(c.Nodes["w1"])
		o.Run(m2, "service rm web", 0, "web")
		undisturbed()
		o.Run(m2, "node why m1", 6, "On m1: muster swarm unlock") // a locked manager also refuses connections

		c.Restart(m1)
		c.Eventually("the former managers to rejoin", func() bool {
			return c.StateOn(m2) != nil && c.StateOn(m3) != nil && len(c.State().Cluster().GetRecovery().GetPending()) == 0
		})
		o.AwaitVoters("m1", "m2", "m3")
		undisturbed()
		c.Destroy(m1)
		undisturbed()
		scenario.Scale(ctx, c.T(), c, "web", 3)
		c.Eventually("three tasks", func() bool { return len(c.Serving("web")) == 3 })
	})
}

// TestRecoveredManagerRejectsFormerManagers checks that a recovered manager rejects former managers even while it has
// no leader. Without a special check, a manager that has no leader would accept any peer with a manager certificate.
func TestRecoveredManagerRejectsFormerManagers(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1, m2, w1 := scenario.Operator{Cluster: c}, c.Nodes["m1"], c.Nodes["m2"], c.Nodes["w1"]
		former, err := m2.Credentials()
		if err != nil {
			c.T().Fatal(err)
		}
		c.PowerOff(m2)
		c.PowerOff(c.Nodes["m3"])
		time.Sleep(2 * time.Second)
		o.Run(m1, "swarm recover", 0, "")
		o.Run(m1, "node promote w1", 0, "")
		c.Crash(w1)
		time.Sleep(5 * time.Second)
		if w1.DialRaft(ctx, m1, former) {
			c.T().Error("a manager without a leader accepted a raft connection from a former manager")
		}
		c.Restart(w1)

		// A former manager cannot take nodes back either.
		conn, err := w1.Connect(m1, former)
		if err != nil {
			c.T().Fatal(err)
		}
		defer conn.Close()
		later := &recoverypb.AnnounceRequest{Epoch: 1 << 60, At: timestamppb.Now(), Managers: []string{m2.ControlAddr()}}
		if _, err := recoverypb.NewSurvivorServiceClient(conn).Announce(ctx, later); !errdefs.IsPermissionDenied(err) {
			c.T().Errorf("recovery announced by a demoted manager: %v, want permission denied", err)
		}

		// A manager that was removed in the meantime halts, even after a restart.
		o.Run(m1, "node rm --force m2", 0, "")
		c.Restart(m2)
		c.Eventually("m2 to halt", func() bool { return c.StateOn(m2) == nil })
		o.RestartAndExpectState("m2", "error")
		o.Run(m2, "swarm recover --force", 1, `recovered without it at 2000-`)
		o.Run(m2, "swarm leave --force", 0, "")
		if err := m2.Join(ctx, scenario.WorkerJoinRequest(c)); err != nil {
			c.T().Error(err)
		}
	})
}

// TestRemovedManagerIsNotRecovered covers a manager that was removed while powered off. From its point
// of view the other managers are lost, but recovering it would create a second cluster.
func TestRemovedManagerIsNotRecovered(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3}, func(_ context.Context, c *cluster.Cluster) {
		o, m3 := scenario.Operator{Cluster: c}, c.Nodes["m3"]
		c.PowerOff(m3)
		o.Run(c.Nodes["m1"], "node rm --force m3", 0, "")
		time.Sleep(time.Minute) // until the leader stops trying to send m3 the log
		c.Restart(m3)
		o.Run(m3, "swarm health", 1, "it may have been removed")
		o.Run(m3, "swarm recover", 1, "rejects this manager")
	})
}

func TestRemovedNodeReportsItsRemoval(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 2}, func(_ context.Context, c *cluster.Cluster) {
		o := scenario.Operator{Cluster: c}
		c.PowerOff(c.Nodes["m3"])
		c.PowerOff(c.Nodes["w2"])
		o.Run(c.Nodes["m1"], "node rm --force m3 w1 w2", 0, "")
		time.Sleep(time.Minute)
		c.Restart(c.Nodes["m3"])
		c.Restart(c.Nodes["w2"])
		time.Sleep(5 * time.Second)
		for _, name := range []string{"m3", "w1", "w2"} {
			o.RunWithInput(name, "", "info", 0, `(?s)Swarm: error.*removed`)
		}
		o.RunWithInput("m2", "", "info", 0, "Swarm: active")
	})
}

func TestRecoverWithAShorterLog(t *testing.T) {
	cfg := cluster.Config{Managers: 5, Workers: 2, Spec: &clusterpb.ClusterSpec{Autolock: true}}
	cluster.Run(t, cfg, func(_ context.Context, c *cluster.Cluster) {
		o, m1, m2 := scenario.Operator{Cluster: c}, c.Nodes["m1"], c.Nodes["m2"]
		key := o.RunWithInput("m1", "", "swarm unlock-key -q", 0, "")
		c.PowerOff(m1)
		o.Run(m2, "node rm --force w2", 0, "")
		o.Run(m2, "service create --name late v1", 0, "")
		time.Sleep(time.Second)
		for _, name := range []string{"m3", "m4", "m5"} {
			c.Destroy(c.Nodes[name])
		}
		c.Restart(m1)
		c.Isolate(m2) // otherwise m2 would replicate its log while it is still the leader
		time.Sleep(2 * time.Second)
		c.Heal(m2)
		o.Run(m1, "swarm recover", 1, "swarm unlock")
		o.RunWithInput("m1", key, "swarm unlock", 0, "")

		o.Run(m2, "swarm recover --dry-run", 0, "No reachable node has seen a later write. If the lost managers committed one, it is lost.")
		preview := o.RunWithInput("m1", "", "swarm recover --dry-run", 1,
			`(?s)w2 .*is removed: \w+ reports.*There were later writes.* service create .*name=late.*removed: 1 of late\..*manager m2 has a longer log`)
		if strings.Contains(preview, " audit ") {
			c.T().Errorf("the preview lists audit records among the lost events:\n%s", preview)
		}
		o.Run(m1, "swarm recover", 1, `run "muster swarm recover" there`)
		o.Run(m1, "swarm recover --force", 0, "")
		o.AwaitVoters("m1", "m2")
		if _, back := c.State().Node(c.Nodes["w2"].ID); back || c.Service("late") != nil {
			c.T().Errorf("w2 exists = %v, lost service = %v; want both gone", back, c.Service("late"))
		}
		o.RestartAndExpectState("m1", "locked")
		o.RunWithInput("m1", key, "swarm unlock", 0, "")
	})
}

// TestRestore restores a backup after nodes and services were added and removed. The only manager
// returns after its cluster was restored on another host.
func TestRestore(t *testing.T) {
	cfg := cluster.Config{Managers: 1, Workers: 3, Idle: 2, Spec: &clusterpb.ClusterSpec{Autolock: true}}
	cluster.Run(t, cfg, func(ctx context.Context, c *cluster.Cluster) {
		o, m1, w3, i1, i2 := scenario.Operator{Cluster: c}, c.Nodes["m1"], c.Nodes["w3"], c.Nodes["i1"], c.Nodes["i2"]
		o.Run(m1, "node update --availability pause w3", 0, "")
		undisturbed := o.Serve(2, "w1", "w2", "i2")
		archive, key := o.Archive(), o.RunWithInput("m1", "", "swarm unlock-key -q", 0, "")

		newKey := o.RunWithInput("m1", "", "swarm unlock-key -q --rotate", 0, "")
		o.Run(m1, "node rm --force w3", 0, "")
		if err := i2.Join(ctx, scenario.WorkerJoinRequest(c)); err != nil {
			c.T().Fatal(err)
		}
		o.Run(m1, "service create --name late --replicas 3 v1", 0, "")

		o.RunWithInput("w1", archive, "swarm restore -", 1, "is already part of cluster")
		o.RunWithInput("i1", archive, "swarm restore -", 1, "the cluster still works, with manager m1")
		c.PowerOff(m1)
		o.RunWithInput("i1", archive, "swarm restore --dry-run -", 0,
			`(?s)m1 .*unreachable.*i2 .*joined later.*w1 .*has seen later writes.*w3 .*is removed.*3 of late.*Nothing was changed`)
		o.RunWithInput("i1", "", "info", 0, "Swarm: inactive")

		// The second pass simulates a crash: the nodes already follow the first restored manager, which is gone.
		for range 2 {
			c.Crash(i1)
			i1.Wipe()
			c.Restart(i1)
			o.Restore("i1", archive, "--availability drain", "(?s)Restored the cluster.*"+regexp.QuoteMeta(strings.TrimSpace(key)))
			o.AwaitSessions(2*time.Second, "w1", "w2", "i2")
		}
		undisturbed()
		if _, back := c.State().Node(w3.ID); back || len(c.Serving("web")) != 2 {
			c.T().Errorf("w3 exists = %v, serving tasks = %v; want w3 gone and 2 tasks", back, c.Serving("web"))
		}
		o.RestartAndExpectState("i1", "locked")
		o.RunWithInput("i1", key, "swarm unlock", 0, "")

		c.Restart(m1)
		o.RunWithInput("m1", newKey, "swarm unlock", 0, "")
		o.AwaitVoters("i1", "m1")
		undisturbed()

		// The low-water mark is the highest index that all live nodes have applied. It must advance again after the
		// restore. A stopping task waits for that mark, so the task must stop well before the wait would time out.
		o.Run(m1, "service scale -d web=1", 0, "")
		c.Within(3*time.Second, "a task to stop", func() bool { return len(c.Nodes["w1"].Runtime.Running())+len(c.Nodes["w2"].Runtime.Running()) == 1 })
	})
}

// TestRestoreAfterAYear restores on the manager's host after its disk was replaced. Every certificate has
// expired.
func TestRestoreAfterAYear(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1, w1 := scenario.Operator{Cluster: c}, c.Nodes["m1"], c.Nodes["w1"]
		o.Serve(1)
		o.Run(m1, "node update --label-add rack=7 m1", 0, "")
		archive := o.Archive()
		c.PowerOff(w1)
		c.PowerOff(m1)
		m1.Wipe()
		time.Sleep(366 * 24 * time.Hour)
		c.Restart(m1)
		c.Restart(w1)
		o.Restore("m1", archive, "", `(?s)m1 .*is removed: this host has its address.*w1 .*expired`)
		n, _ := c.State().Node(m1.ID)
		if spec := n.GetSpec(); spec.GetLabels()["rack"] != "7" || spec.GetAvailability() != clusterpb.NodeSpec_AVAILABILITY_DRAIN {
			c.T().Errorf("the new manager has %v, want the spec of the node that it replaces", spec)
		}
		if err := w1.Join(ctx, scenario.WorkerJoinRequest(c)); err != nil {
			c.T().Fatal(err)
		}
		o.AwaitSessions(time.Minute, "w1")
		c.Eventually("web to run again", func() bool { return len(w1.Runtime.Running()) == 1 })
	})
}

func TestIsolatedRestoreAndInvalidArchives(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1, Idle: 1}, func(_ context.Context, c *cluster.Cluster) {
		o, i1 := scenario.Operator{Cluster: c}, c.Nodes["i1"]
		undisturbed := o.Serve(1, "w1", "i1")
		archive := o.Archive()
		flipped := []byte(archive)
		flipped[len(flipped)/2] ^= 1
		for _, bad := range []string{"", "PK\x03\x04 something else entirely", archive[:len(archive)-1], archive[:len(archive)/2], string(flipped), archive + "x"} {
			o.RunWithInput("i1", bad, "swarm restore --force -", 2, `^muster: .*(not a backup|corrupt or truncated).*\n$`)
			o.RunWithInput("i1", "", "info", 0, "Swarm: inactive")
		}

		o.RunWithInput("i1", archive, "swarm restore --isolated --availability active -", 2, "is always drained")
		o.Restore("i1", archive, "--isolated", "an isolated copy")
		o.RunWithInput("i1", "", "node ls --format {{.Hostname}},{{.Availability}}", 0, `^i1,Drain\n$`)
		o.Run(i1, "service rm web", 0, "web")
		undisturbed()
		o.Run(i1, "swarm leave --force", 0, "")
		o.Run(c.Nodes["m1"], "service scale web=2", 0, "")
	})
}

// TestRestoreFromBackupOfHaltedClone covers a host that halted because it is a clone of the only manager. The
// original manager is then lost.
func TestRestoreFromBackupOfHaltedClone(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1, Idle: 1}, func(_ context.Context, c *cluster.Cluster) {
		o, m1, i1 := scenario.Operator{Cluster: c}, c.Nodes["m1"], c.Nodes["i1"]
		undisturbed := o.Serve(1, "w1")
		i1.CopyFrom(m1)
		c.Restart(m1)
		c.Restart(i1)
		c.Destroy(m1)
		o.RunWithInput("i1", "", "swarm recover", 1, "has a copy of its state directory.*swarm backup --stale")
		key := filepath.Join(c.T().TempDir(), "key")
		o.Run(i1, "swarm backup keygen "+key, 0, "")
		file := o.RunWithInput("i1", "", "swarm backup --stale -R "+key+".pub -", 0, "not confirmed by a quorum")
		o.Run(i1, "swarm leave --force", 0, "")
		o.Restore("i1", file, "-i "+key, "Restored the cluster")
		o.AwaitSessions(2*time.Second, "w1")
		undisturbed()
	})
}

// TestRestoreRemovesNoVolume restores a backup in which a volume's removal is pending. The volume has been recreated
// since the backup.
func TestRestoreRemovesNoVolume(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1, Idle: 1}, func(_ context.Context, c *cluster.Cluster) {
		o, m1, w1 := scenario.Operator{Cluster: c}, c.Nodes["m1"], c.Nodes["w1"]
		const create = "service create --name db --mount type=volume,src=data,dst=/data v1"
		o.Run(m1, create, 0, "")
		o.Run(m1, "service rm db", 0, "")
		time.Sleep(time.Minute)
		c.Crash(w1)
		o.Run(m1, "volume rm data", 0, "")
		archive := o.Archive()
		c.Restart(w1)
		c.Eventually("the volume to be gone", func() bool { _, ok := c.State().Volume("data"); return !ok })
		o.Run(m1, create, 0, "")
		file := filepath.Join(cluster.VolumeDir(w1, "data"), "rows")
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			c.T().Fatal(err)
		}
		c.Destroy(m1)

		o.Restore("i1", archive, "", "volumes are cancelled: data")
		o.AwaitSessions(2*time.Second, "w1")
		time.Sleep(time.Minute)
		if _, err := os.Stat(file); err != nil {
			c.T().Error(err)
		}
		o.Run(c.Nodes["i1"], "volume ls", 0, "data")
	})
}
