package data

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// anonymousScene is a cluster with two workers. The image mongo declares the volume /data/db.
type anonymousScene struct{ scenario.ImageScene }

func withAnonymousScene(t *testing.T, f func(anonymousScene)) {
	t.Helper()
	scenario.WithImageScene(t, cluster.Config{Managers: 1, Workers: 2}, func(s scenario.ImageScene) {
		s.Run("", "node update --availability drain m1", 0, "")
		f(anonymousScene{s})
	})
}

// rowFile returns the path of a file in a task's first volume.
func (s anonymousScene) rowFile(t *clusterpb.Task) string {
	name := ".tasks/" + t.GetId() + "/0/volume"
	if named := spec.VolumesOf(t, nil); len(named) > 0 {
		name = named[0]
	}
	return filepath.Join(cluster.VolumeDir(s.Node(t.GetNodeId()), name), "row")
}

// writeRows writes the slot of each task to its volume, and waits for the report.
func (s anonymousScene) writeRows(service string) {
	s.T().Helper()
	for _, t := range s.Serving(service) {
		if err := os.WriteFile(s.rowFile(t), []byte(pod.Slot(t)), 0o600); err != nil {
			s.T().Fatal(err)
		}
	}
	time.Sleep(15 * time.Second)
}

// expectRows checks how many tasks have the row of their slot.
func (s anonymousScene) expectRows(service string, want int) {
	s.T().Helper()
	time.Sleep(time.Minute)
	found := slices.DeleteFunc(s.Serving(service), func(t *clusterpb.Task) bool {
		row, _ := os.ReadFile(s.rowFile(t))
		return string(row) != pod.Slot(t)
	})
	if len(found) != want {
		s.T().Errorf("%d tasks have their row, want %d:\n%s", len(found), want, s.Run("", "service ps --no-trunc "+service, 0, ""))
	}
}

// remedy runs a command, and returns the arguments of the command in its warning, or nil.
func (s anonymousScene) remedy(input, line string) (args []string) {
	s.T().Helper()
	out := s.Leader().MusterWith(s.Ctx, input, strings.Fields(line)...)
	if out.Status != 0 {
		s.T().Fatalf("%s: %+v", line, out)
	}
	found := regexp.MustCompile(`stays for 24 hours, .* run "muster (service update [^"]*)"`).FindStringSubmatch(out.Out + out.Err)
	if found == nil {
		return nil
	}
	for _, word := range regexp.MustCompile(`'[^']*'|\S+`).FindAllString(found[1], -1) {
		args = append(args, strings.Trim(word, "'"))
	}
	return args
}

func (s anonymousScene) apply(args []string) {
	s.T().Helper()
	if args == nil {
		s.T().Fatal("no warning with a command")
	}
	if out := s.Leader().Muster(s.Ctx, args...); out.Status != 0 {
		s.T().Fatalf("%q: %+v", args, out)
	}
}

func TestTheWarningsCommandBringsAnonymousDataBack(t *testing.T) {
	const file = `services: {db: {image: mongo, environment: {A: "1"}}}`
	for name, c := range map[string]struct {
		create, change string
		rows           int
	}{
		"update":      {"", "service update -q --env-add A=2 shop_db", 1},
		"restart":     {"", "service restart shop_db", 1},
		"rollback":    {"", "service rollback -q shop_db", 1},
		"scale":       {"", "service scale shop_db=0", 1},
		"scale down":  {"--replicas 3", "service scale shop_db=1", 3},
		"replicas":    {"--replicas 3", "service update -q --force shop_db", 3},
		"deploy":      {"", "stack deploy --on-drift overwrite -c - shop", 1},
		"plan":        {"", "stack deploy --plan --on-drift overwrite -c - shop", 1},
		"start first": {"--update-order start-first", "service update --plan --force shop_db", 1},
	} {
		t.Run(name, func(t *testing.T) {
			withAnonymousScene(t, func(s anonymousScene) {
				s.Run(file, "stack deploy -c - shop", 0, "")
				if args := s.remedy("", "service update -q --force "+c.create+" shop_db"); args != nil {
					s.T().Errorf("a warning although nothing was written: %q", args)
				}
				s.writeRows("shop_db")
				if args := s.remedy("", "service update -q --label-add a=b shop_db"); args != nil {
					s.T().Errorf("a warning although no task is replaced: %q", args)
				}
				if name == "rollback" {
					s.Run("", "service update -q --env-add C=1 shop_db", 0, "")
					s.writeRows("shop_db")
				}
				s.apply(s.remedy(strings.ReplaceAll(file, `"1"`, `"2"`), c.change))
				s.expectRows("shop_db", c.rows)
			})
		})
	}
}

func TestAStackDeclaresItsFormerAnonymousVolume(t *testing.T) {
	withAnonymousScene(t, func(s anonymousScene) {
		s.Run(`services: {db: {image: mongo}}`, "stack deploy -c - shop", 0, "")
		s.writeRows("shop_db")
		name := strings.TrimSpace(s.Run("", "volume ls -q", 0, "shop_db.1."))
		file := `{services: {db: {image: mongo, volumes: ["data:/data/db"]}}, volumes: {data: {name: ` + name + `}}}`
		if args := s.remedy(file, "stack deploy -c - shop"); args != nil {
			s.T().Errorf("a warning although the data is kept: %q", args)
		}
		s.expectRows("shop_db", 1)
		if out := s.Run("", "volume ls", 0, name); strings.Contains(out, "anonymous") {
			s.T().Errorf("the volume still expires: %s", out)
		}
	})
}

func TestDeclaringARecoveredVolumeIsNoDrift(t *testing.T) {
	withAnonymousScene(t, func(s anonymousScene) {
		s.Run(`services: {db: {image: mongo}}`, "stack deploy -c - shop", 0, "")
		s.writeRows("shop_db")
		name := strings.TrimSpace(s.Run("", "volume ls -q", 0, "shop_db.1."))
		s.apply(s.remedy("", "service update -q --force shop_db"))
		file := `{services: {db: {image: mongo, volumes: ["data:/data/db"]}}, volumes: {data: {name: ` + name + `}}}`
		s.Run(file, "stack deploy -c - shop", 0, "")
		s.expectRows("shop_db", 1)
	})
}

func TestKeptAnonymousVolumesAreListedAndLeaveNoTrace(t *testing.T) {
	withAnonymousScene(t, func(s anonymousScene) {
		s.Run("", "service create -q --name db --replicas 2 mongo", 0, "")
		s.writeRows("db")
		names := strings.Fields(s.Run("", "volume ls -q", 0, "db.2."))
		s.Run("", "volume ls", 0, "db (anonymous at /data/db)")
		s.Run("", "volume rm "+names[0], 1, "in use by")
		s.Run("", "volume snapshot create "+names[0], 1, "is the anonymous volume of a task")

		s.Run("", "service rm db", 0, "stays for 24 hours")
		time.Sleep(time.Minute)
		s.Run("", "volume ls", 0, "kept until "+time.Now().UTC().Add(24*time.Hour).Format(time.DateOnly))
		s.Run("", "volume rm "+names[0], 0, "")
		for _, n := range []string{"w1", "w2"} {
			s.Crash(s.Nodes[n])
			s.Restart(s.Nodes[n])
		}
		time.Sleep(time.Minute)
		if got := strings.Fields(s.Run("", "volume ls -q", 0, "")); !slices.Equal(got, names[1:]) {
			s.T().Errorf("volumes %q, want %q", got, names[1:])
		}
		if out := s.Leader().Muster(s.Ctx, "swarm", "health"); strings.Contains(out.Out, names[1]) {
			s.T().Errorf("a finding: %s", out.Out)
		}

		// The deletion of the directory stands in for the expiry, which takes too long in a cluster.
		holder := s.Node(s.holderOf(names[1]))
		s.Crash(holder)
		if err := os.RemoveAll(filepath.Dir(cluster.VolumeDir(holder, names[1]))); err != nil {
			s.T().Fatal(err)
		}
		s.Restart(holder)
		time.Sleep(time.Minute)
		if out := s.Run("", "volume ls -q", 0, ""); out != "" {
			s.T().Errorf("an expired volume is still listed: %s", out)
		}
	})
}

func (s anonymousScene) holderOf(name string) (nodeID string) {
	s.T().Helper()
	found, err := controlpb.NewVolumeServiceClient(s.Control()).GetVolume(s.Ctx, &controlpb.GetVolumeRequest{Name: name})
	if err != nil {
		s.T().Fatal(err)
	}
	return found.GetVolume().GetHolders()[0].GetNodeId()
}

func TestAnonymousDataStaysInItsScope(t *testing.T) {
	withAnonymousScene(t, func(s anonymousScene) {
		s.Run("", "service create -q --name db --label team=a mongo", 0, "")
		s.writeRows("db")
		name := strings.TrimSpace(s.Run("", "volume ls -q", 0, "db.1."))
		s.Run("", "service rm db", 0, "")
		for team, allowed := range map[string]bool{"a": true, "b": false} {
			token := scenario.AddUser(s.Ctx, s.Cluster, team, "deployer,label=team="+team)
			conn := scenario.DialAs(s.Cluster, s.Leader(), scenario.CertificateOf(s.T(), token))
			defer conn.Close()
			list, err := controlpb.NewVolumeServiceClient(conn).ListVolumes(s.Ctx, &controlpb.ListVolumesRequest{})
			if err != nil || (len(list.GetVolumes()) > 0) != allowed {
				s.T().Errorf("team %s lists %v, %v", team, list, err)
			}
			next := cluster.Spec("db-"+team, 1, func(next *clusterpb.ServiceSpec) {
				source := &clusterpb.Mount_Volume{Volume: &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{Name: name}}}
				next.Labels = map[string]string{"team": team}
				pod.Main(next.GetTask()).Mounts = []*clusterpb.Mount{{Target: "/data/db", Source: source}}
			})
			_, err = controlpb.NewServiceServiceClient(conn).CreateService(s.Ctx, &controlpb.CreateServiceRequest{Spec: next})
			if allowed && err != nil || !allowed && !errdefs.IsPermissionDenied(err) {
				s.T().Errorf("team %s mounts it: %v", team, err)
			}
		}
		s.expectRows("db-a", 1)
	})
}

func TestTheClustersScheduleOmitsAnonymousVolumes(t *testing.T) {
	withAnonymousScene(t, func(s anonymousScene) {
		s.Run("", "service create -q --name db mongo", 0, "")
		s.writeRows("db")
		key := filepath.Join(t.TempDir(), "key")
		s.Run("", "swarm backup keygen "+key, 0, "")
		s.Run("", "swarm backup schedule set --volumes -R "+key+".pub "+t.TempDir(), 0, "")
		if policies := state.VolumeProtections(s.State()); len(policies) > 0 {
			t.Errorf("got the policies %v", policies)
		}
	})
}

func TestAnImageUpdateWaitsOnlyForWrittenAnonymousVolumes(t *testing.T) {
	withAnonymousScene(t, func(s anonymousScene) {
		for _, name := range []string{"written", "idle"} {
			s.Run("", "service create -q --image-updates apply --mount target=/data --name "+name+" app:1", 0, "")
		}
		s.writeRows("written")
		second := s.Registry.Push("app:1", "second")
		s.PassCheck()
		s.ExpectImage("idle", second)
		s.ExpectImage("written", s.First)
		out := s.Leader().Muster(s.Ctx, "findings").Out
		if !regexp.MustCompile(`(?s)/data.*--mount-add.*tmpfs`).MatchString(out) {
			s.T().Errorf("the finding lacks the path or a remedy: %s", out)
		}
		s.Run("", "service update -q --mount-add type=tmpfs,target=/data written", 0, "")
		s.PassCheck()
		s.ExpectImage("written", second)
	})
}

func TestAnonymousVolumesAreNotPromisedBeforeTheUpgradeIsFinalized(t *testing.T) {
	withAnonymousScene(t, func(s anonymousScene) {
		s.StopGracefully(s.Nodes["m1"])
		cluster.FoundedWithFormat(s.Nodes["m1"], format.Fifth)
		s.Restart(s.Nodes["m1"])
		time.Sleep(time.Minute)
		s.Run("", "service create -q --name db mongo", 0, "")
		s.writeRows("db")
		s.Run("", "service update --plan --force db", 0, "any data")
		if out := s.Run("", "volume ls -q", 0, ""); out != "" {
			s.T().Errorf("an earlier manager would take this for a named volume: %s", out)
		}
		s.Run("", "swarm upgrade --finalize", 0, "")
		time.Sleep(time.Minute)
		s.Run("", "service update --plan --force db", 0, "stays for 24 hours")
	})
}
