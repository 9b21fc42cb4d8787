package schedules

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/worker/executor/executortest"
)

const (
	// checkpointTime is how long a server keeps committing after the stop signal.
	checkpointTime = 3 * time.Second
	// nodeDownDelay is long enough for a node to be declared down.
	nodeDownDelay = 8 * time.Second

	databaseStack = `services:
  %s:
    image: redis
    environment: {REVISION: "%d"}
    volumes: ["data:/data"]
    deploy: {placement: {constraints: [node.role==worker]}}
volumes: {data: {}}
`
)

// stateful is a test cluster (see trial) that runs only a database. The database is deployed as the stack "s".
type stateful struct {
	*trial
	db       *database
	home     *cluster.Node // the node that has the volume
	service  string        // the database's service name in the stack
	revision int
}

func withDatabase(t *testing.T, cfg cluster.Config, f func(*stateful)) {
	t.Helper()
	dir := t.TempDir()
	withTrial(t, cfg, func(tr *trial) {
		tr.WorkDir = dir
		tr.Script("redis", executortest.Behaviour{StopDelay: checkpointTime})
		tr.CreateService(workload, 0)
		db, stop := startDatabase(tr.nodes)
		defer stop()
		s := &stateful{trial: tr, db: db, service: "db"}
		if err := s.restore(); err != nil {
			tr.T().Fatal(err)
		}
		s.home = tr.Node(tr.Serving(s.name())[0].GetNodeId())
		f(s)
	})
}

func (s *stateful) name() string { return "s_" + s.service }

// muster runs a command on a manager that is up. During faults it may fail.
func (s *stateful) muster(line string) error {
	ctx, cancel := context.WithTimeout(s.ctx, 2*attemptTimeout)
	defer cancel()
	i := slices.IndexFunc(s.nodes, func(n *cluster.Node) bool { return s.StateOn(n) != nil })
	if i < 0 {
		return fmt.Errorf("%s: no manager is up", line)
	}
	out := s.nodes[i].Muster(ctx, strings.Fields(line)...)
	s.notef("  muster %s: exit status %d", line, out.Status)
	if out.Status != 0 {
		return fmt.Errorf("%s: %s", line, out.Err)
	}
	return nil
}

func (s *stateful) deploy() error {
	if err := os.WriteFile(filepath.Join(s.WorkDir, "s.yml"), fmt.Appendf(nil, databaseStack, s.service, s.revision), 0o600); err != nil {
		return err
	}
	return s.muster("stack deploy --detach=true --prune -c s.yml s")
}

// restore undoes the operator's actions in a repaired cluster, and waits for new commits.
func (s *stateful) restore() error {
	err := s.await(func() error {
		err := errors.Join(s.deploy(), s.muster("service scale -d "+s.name()+"=1"))
		if s.home != nil {
			err = errors.Join(err, s.muster("node update --availability active "+s.home.ID))
		}
		return err
	})
	before := s.db.commits()
	return errors.Join(err, s.await(func() error {
		serving := s.Serving(s.name())
		if len(serving) != 1 || s.db.commits() == before || !slices.Contains(s.Node(serving[0].GetNodeId()).Runtime.Running(), serving[0].GetId()) {
			var lines []string
			for _, t := range s.Tasks(s.name()) {
				lines = append(lines, cluster.Line(t))
			}
			return fmt.Errorf("the database did not recover:\n%s", strings.Join(lines, "\n"))
		}
		return nil
	}), s.db.check())
}

// faults returns the steps that are aimed at the database. The operator's commands may fail:
// the invariants hold either way.
func (s *stateful) faults() []fault {
	twoCommands := func(first func() string, second func() error) func(step) {
		return func(st step) {
			_ = s.muster(first())
			time.Sleep(upTo(st.rand, checkpointTime))
			_ = second()
		}
	}
	away := func(leave func(*cluster.Node)) func(step) {
		return func(st step) {
			leave(s.home)
			time.Sleep(upTo(st.rand, 2*nodeDownDelay))
		}
	}
	return []fault{
		{"database: daemon killed", away(s.Crash)},
		{"database: partition", away(s.Isolate)},
		{"database: power loss", away(s.PowerOff)},
		{"database: update while its node is down", func(step) {
			s.Crash(s.home)
			time.Sleep(nodeDownDelay)
			_ = s.muster("service update -d --force " + s.name())
			s.repair(s.home)
		}},
		{"database: drain", func(step) { _ = s.muster("node update --availability drain " + s.home.ID) }},
		{"database: update", func(step) { _ = s.muster("service update -d --force " + s.name()) }},
		{"database: remove and create", twoCommands(func() string { return "service rm " + s.name() }, s.deploy)},
		{"database: stack rm and deploy", twoCommands(func() string { return "stack rm s" }, s.deploy)},
		{"database: scale to zero and back", twoCommands(
			func() string { return "service scale -d " + s.name() + "=0" },
			func() error { return s.muster("service scale -d " + s.name() + "=1") },
		)},
		{"database: redeploy", func(step) {
			s.revision++
			_ = s.deploy()
		}},
		{"database: rename", func(step) {
			s.revision++
			s.service = fmt.Sprint("db", s.revision)
			_ = s.deploy()
		}},
	}
}

// rejoin removes the database's node from a repaired cluster and joins it again. With leaveFirst, the node
// leaves before it is removed. Otherwise it is removed while the database container is still running. The test runs no
// command that abandons the volume's data, so the database must wait for its node to return.
func (s *stateful) rejoin(leaveFirst bool) error {
	s.notef("%s: removal and rejoin (leaves first: %t)", s.home.Name, leaveFirst)
	id := s.home.ID
	if !leaveFirst {
		s.Crash(s.home)
	} else if err := s.home.Leave(s.ctx, true); err != nil {
		return err
	}
	s.Eventually("the node to be down or gone", func() bool {
		n, ok := s.State().Node(id)
		return !ok || lifecycle.Down(n)
	})
	if _, ok := s.State().Node(id); ok {
		if err := s.muster("node rm --force " + id); err != nil {
			return err
		}
	}
	time.Sleep(nodeDownDelay)
	if !leaveFirst {
		s.Restart(s.home)
		if err := s.home.Leave(s.ctx, true); err != nil {
			return err
		}
	}
	if err := s.home.Join(s.ctx, &nodepb.JoinClusterRequest{Token: s.Tokens.Worker}); err != nil {
		return err
	}
	return s.restore()
}

// TestSchedulesWithDatabase mixes the faults of TestSchedules with operations on a database.
// It takes the same settings.
func TestSchedulesWithDatabase(t *testing.T) {
	seed, want := setting(t, "MUSTER_TEST_SEED", rand.Uint64N(1e9)), setting(t, "MUSTER_SCHEDULES", schedulesPerCluster)
	for planned := uint64(0); planned < want; planned += schedulesPerCluster {
		own := seed
		t.Run(fmt.Sprint("seed ", own), func(t *testing.T) {
			t.Parallel()
			withDatabase(t, cluster.Config{Managers: 3, Workers: 2, Seed: own}, func(s *stateful) {
				if err := s.run(rand.New(rand.NewPCG(own, 0))); err != nil {
					s.T().Errorf("%v\n%s", err, replayHint(t, own, schedulesPerCluster, 20))
				}
				s.T().Logf("%d commits acknowledged", s.db.commits())
			})
		})
		seed = rand.New(rand.NewPCG(seed, 2)).Uint64N(1e9)
	}
}

// run runs schedules that each consist of two database faults and one general fault.
func (s *stateful) run(r *rand.Rand) error {
	// Omit membership changes, because the database needs its workers. Omit scaling and releases, because the model treats
	// every container as a database server.
	general := slices.DeleteFunc(slices.Clone(faults), func(f fault) bool {
		return f.name == "membership change" || f.name == "scaling" || f.name == "release" || f.name == "short isolation of a slow task"
	})
	aimed := slices.Concat(s.faults(), s.faults())
	r.Shuffle(len(aimed), func(i, j int) { aimed[i], aimed[j] = aimed[j], aimed[i] })
	for i := range schedulesPerCluster {
		s.deck = []fault{aimed[2*i], aimed[2*i+1], pick(r, general)}
		r.Shuffle(len(s.deck), func(i, j int) { s.deck[i], s.deck[j] = s.deck[j], s.deck[i] })
		err := errors.Join(s.schedule(r), s.restore())
		if err == nil && i%4 == 3 {
			err = s.rejoin(i == 3)
		}
		if err != nil {
			return fmt.Errorf("schedule %d: %w", i+1, err)
		}
	}
	return nil
}

// TestDatabaseChecksCanFail violates each invariant on purpose.
func TestDatabaseChecksCanFail(t *testing.T) {
	withDatabase(t, cluster.Config{Managers: 1, Workers: 1}, func(s *stateful) {
		caught := func(command string, want ...error) {
			if err := s.muster(command + " " + s.name()); err != nil {
				s.T().Fatal(err)
			}
			time.Sleep(5 * checkpointTime)
			for _, kind := range want {
				if err := s.db.check(); !errors.Is(err, kind) {
					s.T().Errorf("%s: %v, want %v", command, err, kind)
				}
			}
		}
		caught("service update -d --force --update-order start-first", errTwoWriters, errRowMissing)
		s.home.Runtime.Reboot()
		if err := os.Remove(filepath.Join(cluster.VolumeDir(s.home, dataVolume), "rows")); err != nil {
			s.T().Fatal(err)
		}
		caught("service ps", errEmptyVolume)
	})
}
