package scenario

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/integration/cluster"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor/executortest"
)

// ImageScene is a cluster whose registry has the tag app:1. Its services check their images every two minutes.
type ImageScene struct {
	*cluster.Cluster
	Ctx   context.Context
	First string
}

// WithImageScene runs f on a new cluster, after its first image check.
func WithImageScene(t *testing.T, cfg cluster.Config, f func(ImageScene)) {
	t.Helper()
	cfg.Mixed = true
	cluster.Run(t, cfg, func(ctx context.Context, c *cluster.Cluster) {
		s := ImageScene{c, ctx, c.Registry.Push("app:1", "first")}
		s.PassCheck()
		f(s)
	})
}

// PassCheck sleeps until the next scheduled check and its rollout are over.
func (s ImageScene) PassCheck() {
	time.Sleep(time.Until(time.Now().Truncate(2 * time.Minute).Add(3*time.Minute + 10*time.Second)))
}

// Run checks the status of a command, and that its output contains a text.
func (s ImageScene) Run(input, line string, status int, want string) string {
	s.T().Helper()
	args := strings.Fields(line)
	if strings.Contains(line, "--image-updates ") {
		args = append([]string{args[0], args[1], "--image-updates-schedule", "@every 2m"}, args[2:]...)
	}
	out := s.Leader().MusterWith(s.Ctx, input, args...)
	if out.Status != status || !strings.Contains(out.Out+out.Err, want) {
		s.T().Errorf("%s: got %+v, want status %d and %q", line, out, status, want)
	}
	return out.Out
}

// ExpectImage checks the digest to which a service has pinned app:1.
func (s ImageScene) ExpectImage(service, want string) {
	s.T().Helper()
	if got := pod.Pinned(s.Service(service).GetImages(), "app:1"); got != want {
		s.T().Errorf("%s runs %s, want %s", service, got, want)
	}
}

// Update pushes a new version and applies it to db. A broken version is rolled back.
func (s ImageScene) Update(version string, isBroken bool) {
	s.T().Helper()
	time.Sleep(time.Second) // snapshots are named by the second
	pushed, status := s.Registry.Push("app:1", version), 0
	if isBroken {
		s.Script(pushed, executortest.Behaviour{StartErr: errors.New("broken")})
		status = command.ExitRolledBack
	}
	s.Run("", "service update-image -q db", status, "")
}

// ExpectSnapshots checks which snapshots of data are held, oldest first, and returns their names.
func (s ImageScene) ExpectSnapshots(held string) []string {
	s.T().Helper()
	if got := strings.Join(strings.Fields(s.Run("", "volume snapshot ls --format {{.Held}} data", 0, "")), " "); got != held {
		s.T().Fatalf("held: got %s, want %s", got, held)
	}
	return strings.Fields(s.Run("", "volume snapshot ls --format {{.Name}} data", 0, ""))
}

// SetLogin stores a login for a service's registry, as --with-registry-auth does.
func (s ImageScene) SetLogin(service, password string, edits ...func(*clusterpb.ContainerSpec)) {
	s.T().Helper()
	svc := s.Service(service)
	next := proto.CloneOf(svc.GetSpec())
	pod.Main(next.GetTask()).RegistryAuth = credential.Login{Username: "me", Password: password}.Header()
	for _, edit := range edits {
		edit(pod.Main(next.GetTask()))
	}
	request := &controlpb.UpdateServiceRequest{Service: service, Version: svc.GetVersion(), Spec: next}
	if _, err := controlpb.NewServiceServiceClient(s.Control()).UpdateService(s.Ctx, request); err != nil {
		s.T().Fatal(err)
	}
}

// ExpectLogin checks the registry password that is stored for a service.
func (s ImageScene) ExpectLogin(service, want string) {
	s.T().Helper()
	if got, _ := credential.Parse(pod.Main(s.Service(service).GetSpec().GetTask()).GetRegistryAuth()); got.Password != want {
		s.T().Errorf("%s has the password %q, want %q", service, got.Password, want)
	}
}

// PushRelease pushes app:1, and scripts the migration, the web service and the worker of the stack shop.
func (s ImageScene) PushRelease(version string, migrate, web, worker executortest.Behaviour) string {
	pushed := s.Registry.Push("app:1", version)
	s.ScriptService("shop_migrate", pushed, migrate)
	s.ScriptService("shop_web", pushed, web)
	s.ScriptService("shop_worker", pushed, worker)
	return pushed
}

// ExpectRelease checks that all services of the stack shop run one digest.
func (s ImageScene) ExpectRelease(want string) {
	s.T().Helper()
	for _, name := range []string{"shop_migrate", "shop_web", "shop_worker"} {
		s.ExpectImage(name, want)
	}
}

// ExpectNo checks that a command succeeds, and that its output does not contain a text.
func (s ImageScene) ExpectNo(line, unwanted string) {
	s.T().Helper()
	if out := s.Run("", line, 0, ""); strings.Contains(out, unwanted) {
		s.T().Errorf("%s has %q:\n%s", line, unwanted, out)
	}
}

// RestoreIn returns the arguments of the one restore command in the output of a command.
func (s ImageScene) RestoreIn(line string) string {
	s.T().Helper()
	out := s.Leader().MusterWith(s.Ctx, "", strings.Fields(line)...)
	found := regexp.MustCompile(`muster (backup restore [\w.-]+ [\w.-]+\d)`).FindAllStringSubmatch(out.Out+out.Err, -1)
	if len(found) != 1 {
		s.T().Fatalf("%s: want one restore command in %+v", line, out)
	}
	return found[0][1]
}

// Snapshots returns the names of the snapshots of the volume shop_data.
func (s ImageScene) Snapshots() []string {
	return strings.Fields(s.Run("", "volume snapshot ls --format {{.Name}} shop_data", 0, ""))
}
