package scenario

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/integration/cluster"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/raftstore/backup"
)

// Operator runs muster commands on a cluster's nodes, and checks their results.
type Operator struct{ *cluster.Cluster }

// Run runs a command and checks its exit status, and that its output contains the given text.
func (o Operator) Run(on *cluster.Node, line string, status int, text string) {
	o.T().Helper()
	if got := on.Muster(o.T().Context(), strings.Fields(line)...); got.Status != status || !strings.Contains(got.Out+got.Err, text) {
		o.T().Fatalf("%s on %s: %+v, want status %d and %q", line, on.Name, got, status, text)
	}
}

// RunWithInput is like Run, but takes input and matches the output against a regular expression. It returns stdout.
func (o Operator) RunWithInput(node, input, line string, status int, want string) string {
	o.T().Helper()
	r := o.Nodes[node].MusterWith(o.T().Context(), input, strings.Fields(line)...)
	if r.Status != status || !regexp.MustCompile(want).MatchString(r.Out+r.Err) {
		o.T().Fatalf("%s on %s: %+v\nwant status %d and %s", line, node, r, status, want)
	}
	return r.Out
}

// Retry runs a command on m1 each second until it succeeds without a warning.
func (o Operator) Retry(line string) {
	o.T().Helper()
	for start := time.Now(); ; time.Sleep(time.Second) {
		r := o.Nodes["m1"].Muster(o.T().Context(), strings.Fields(line)...)
		if r.Status == 0 && r.Err == "" {
			return
		}
		if time.Since(start) > time.Minute {
			o.T().Fatalf("%s: %+v", line, r)
		}
	}
}

// AwaitVoters waits until exactly these nodes are voters and no other live node runs a manager.
func (o Operator) AwaitVoters(names ...string) {
	o.T().Helper()
	o.Eventually(fmt.Sprint("the voters to be ", names), func() bool {
		st := o.State()
		for name, n := range o.Nodes {
			known, _ := st.Node(n.ID)
			want := slices.Contains(names, name)
			if role.Votes(known) != want || o.Up(n) && (role.Pending(known) != "" || (o.StateOn(n) != nil) != want) {
				return false
			}
		}
		return true
	})
}

// ShutDown shuts a node's host down gracefully.
func (o Operator) ShutDown(name string) {
	o.T().Helper()
	if err := o.Nodes[name].ShutDown(time.Minute); err != nil {
		o.T().Fatal(err)
	}
}

// RestartAndExpectState crashes and restarts a daemon, and checks its state afterward.
func (o Operator) RestartAndExpectState(node, state string) {
	o.T().Helper()
	o.Crash(o.Nodes[node])
	o.Restart(o.Nodes[node])
	o.RunWithInput(node, "", "info", 0, "Swarm: "+state)
}

// Corrupt makes a manager's copy of the state differ in the label of a service.
func (o Operator) Corrupt(n *cluster.Node) {
	o.CreateService("web", 0, func(s *clusterpb.ServiceSpec) { s.Labels = map[string]string{"copy": "genuine"} })
	time.Sleep(time.Second)
	o.StopGracefully(n)
	cluster.CorruptLog(n, "genuine", "corrupt")
	o.Restart(n)
}

// Archive returns an unencrypted backup of the current cluster state.
func (o Operator) Archive() string {
	o.T().Helper()
	var b bytes.Buffer
	if err := backup.Write(&b, o.State(), backup.Origin{Time: time.Now()}); err != nil {
		o.T().Fatal(err)
	}
	return b.String()
}

// Restore restores an archive on a host and returns the output.
func (o Operator) Restore(name, archive, options, want string) string {
	o.T().Helper()
	out := o.RunWithInput(name, archive, "swarm restore - "+options, 0, want)
	status, err := o.Nodes[name].Local().GetStatus(o.T().Context(), &nodepb.GetStatusRequest{})
	if err != nil {
		o.T().Fatal(err)
	}
	o.Nodes[name].ID = status.GetNodeId()
	return out
}

// Serve creates the service web. The returned function checks that the workers run only web's containers, and that no
// container was restarted.
func (o Operator) Serve(replicas uint32, workers ...string) (undisturbed func()) {
	o.T().Helper()
	o.CreateService("web", replicas)
	o.Eventually("web to serve", func() bool { return len(o.Serving("web")) == int(replicas) })
	want := slices.Sorted(slices.Values(IDs(o.Serving("web"))))
	return func() {
		o.T().Helper()
		time.Sleep(20 * time.Second) // allow time for unwanted changes
		var running []string
		for _, name := range workers {
			for _, task := range o.Nodes[name].Runtime.Running() {
				if running = append(running, task); o.Nodes[name].Runtime.Count("Start", task) != 1 {
					o.T().Errorf("task %s was started again", task)
				}
			}
		}
		if slices.Sort(running); !slices.Equal(running, want) {
			o.T().Fatalf("running tasks = %v, want %v", running, want)
		}
	}
}

// AwaitSessions waits until these nodes have been notified of the recovery and have applied the
// recovered state.
func (o Operator) AwaitSessions(within time.Duration, names ...string) {
	o.T().Helper()
	o.Within(within, "nodes to follow the recovered cluster", func() bool {
		st := o.State()
		return !slices.ContainsFunc(names, func(name string) bool {
			n, _ := st.Node(o.Nodes[name].ID)
			return !lifecycle.Connected(n) || o.Nodes[name].Kernel.Index() < st.Cluster().GetRecovery().GetEpoch()
		})
	})
}
