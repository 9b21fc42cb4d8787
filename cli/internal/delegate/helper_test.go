//go:build unix

package delegate_test

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/clitest"
	accesspb "github.com/muster/muster/proto/access/v1"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	insidepb "github.com/muster/muster/proto/inside/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// installHelpers puts shell scripts in place of the helper programs.
func installHelpers(t *testing.T, script string) {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"muster-container", "muster-compose"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))
}

const echoArgs = `echo "${0##*/} $*"`

func TestCommandsPassTheirArguments(t *testing.T) {
	installHelpers(t, echoArgs)
	for line, want := range map[string]string{
		"run -h box img curl -H x --help": "muster-container run -h box img curl -H x --help",
		"container ls -a":                 "muster-container container ls -a",
		"image build -t a .":              "muster-compose image build -t a .",
		"buildx du":                       "muster-compose builder du",
		"-H unix:///a compose -f b up":    "muster-compose compose -f b up",
		"help login":                      "muster-container login --help",
	} {
		if r := clitest.Nobody().Run(t, strings.Fields(line)...); r != (clitest.Result{Out: want + "\n"}) {
			t.Errorf("%s: %+v, want %q", line, r, want)
		}
	}
}

func TestExitStatusAndStreams(t *testing.T) {
	for script, want := range map[string]clitest.Result{
		"cat; echo failed >&2; exit 125": {Out: "input", Err: "failed\n", Status: 125},
		"kill -TERM $$":                  {Status: 143},
	} {
		installHelpers(t, script)
		if r := clitest.Nobody().RunWith(t, "input", "run", "img"); r != want {
			t.Errorf("%s: %+v, want %+v", script, r, want)
		}
	}
}

func TestPrivateSocketIsRemoved(t *testing.T) {
	installHelpers(t, `socket=${MUSTER_ENGINE_HOST#unix://}; test -S "$socket" && ls -ld "${socket%/*}"`)
	r := clitest.Nobody().Run(t, "ps")
	words := strings.Fields(r.Out)
	if r.Status != 0 || !strings.HasPrefix(r.Out, "drwx------") {
		t.Fatalf("the helper saw %+v, want a socket in a private directory", r)
	}
	if _, err := os.Stat(words[len(words)-1]); !os.IsNotExist(err) {
		t.Errorf("the socket directory was not removed: %v", err)
	}
}

func TestMissingHelper(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	if r := clitest.Nobody().Run(t, "compose", "up"); r.Status != 1 || !strings.Contains(r.Err, "needs the helper program muster-compose") {
		t.Errorf("compose up: %+v", r)
	}
	if r := clitest.Nobody().Run(t, "run", "--help"); r.Status != 0 || !strings.HasPrefix(r.Out, "Usage: muster run ") {
		t.Errorf("run --help: %+v", r)
	}
}

func TestCompletionPassesThrough(t *testing.T) {
	installHelpers(t, `printf '%s\n:2\n' "$*"`)
	if r := clitest.Nobody().Run(t, "__complete", "compose", "up", "--bu"); r.Out != "__complete compose up --bu\n:2\n" {
		t.Errorf("%+v", r)
	}
}

// node is a fake with the standalone containers "box" and "both", and the services "web" and "both". The IDs of the
// container box and of the service web start with "ab".
type node struct {
	containerspb.UnimplementedContainerServiceServer
	controlpb.UnimplementedServiceServiceServer
	controlpb.UnimplementedTaskServiceServer
	nodepb.UnimplementedLocalServiceServer
	state nodepb.GetStatusResponse_State
	// errService and errTask replace NotFound.
	errService, errTask error
}

func (n node) serve(t *testing.T) clitest.Daemon {
	t.Helper()
	return clitest.Serve(t, func(r grpc.ServiceRegistrar) {
		containerspb.RegisterContainerServiceServer(r, n)
		controlpb.RegisterServiceServiceServer(r, n)
		controlpb.RegisterTaskServiceServer(r, n)
		nodepb.RegisterLocalServiceServer(r, n)
	})
}

func (node) LocateContainer(_ context.Context, r *containerspb.LocateContainerRequest) (*containerspb.LocateContainerResponse, error) {
	if id := map[string]string{"box": "ab", "ab": "ab", "both": "cd"}[r.GetName()]; id != "" {
		return &containerspb.LocateContainerResponse{ContainerId: strings.Repeat(id, 32)}, nil
	}
	return nil, errdefs.ErrNotFound
}

func (n node) GetService(_ context.Context, r *controlpb.GetServiceRequest) (*controlpb.GetServiceResponse, error) {
	if name := map[string]string{"web": "web", "ab": "web", "both": "both"}[r.GetService()]; name != "" {
		return &controlpb.GetServiceResponse{Service: &clusterpb.Service{Spec: &clusterpb.ServiceSpec{Name: name}}}, nil
	}
	return nil, cmp.Or[error](n.errService, errdefs.ErrNotFound)
}

func (n node) GetTask(context.Context, *controlpb.GetTaskRequest) (*controlpb.GetTaskResponse, error) {
	return nil, cmp.Or[error](n.errTask, errdefs.ErrNotFound)
}

func (n node) GetStatus(context.Context, *nodepb.GetStatusRequest) (*nodepb.GetStatusResponse, error) {
	return &nodepb.GetStatusResponse{State: n.state}, nil
}

func TestSharedCommands(t *testing.T) {
	installHelpers(t, `echo "$*"`)
	member, standalone := node{state: nodepb.GetStatusResponse_STATE_ACTIVE}.serve(t), node{state: nodepb.GetStatusResponse_STATE_INACTIVE}.serve(t)
	for _, tt := range []struct {
		daemon clitest.Daemon
		line   string
		want   string // the helper's arguments; empty if it must not run
	}{
		{member, "restart -t 0 box", "restart --timeout=0 -- box"},
		{member, "logs box -fn5", "logs --follow=true --tail=5 -- box"},
		{member, "exec -it box sh -c true", "exec --interactive=true --tty=true -- box sh -c true"},
		{member, "exec box -- ls -l", "exec -- box ls -l"},
		{member, "top box -ef", "top -- box -ef"},
		{member, "cp ./web:a box:/a", "cp -- ./web:a box:/a"},
		{member, "inspect --type container -f {{.Id}} box", "inspect --format={{.Id}} -- box"},
		{member, "kill box missing", "kill -- box missing"},
		{clitest.Nobody(), "wait box -H " + member.Host(), "wait -- box"},
		{standalone, "stats --no-stream", "stats --no-stream=true --"},
		{standalone, "logs missing", "logs -- missing"},

		{member, "exec web ls box", ""},
		{member, "logs both", ""},
		{member, "logs ab", ""},
		{member, "logs missing", ""},
		{member, "inspect --type volume box", ""},
		{member, "service logs box", ""},
		{member, "stats --no-stream", ""},
		{standalone, "stats self", ""},
	} {
		r := tt.daemon.Run(t, strings.Fields(tt.line)...)
		// A command that is not passed to the helper must fail, because the fake daemon cannot serve it.
		if got := strings.Trim(r.Out, "[]\n"); got != tt.want || (r.Status == 0) != (tt.want != "") {
			t.Errorf("%s: %+v, want %q", tt.line, r, tt.want)
		}
	}
	r := member.Run(t, "kill", "web", "box")
	if r.Status != 2 || r.Out != "" || !strings.Contains(r.Err, `"box" is a standalone container and "web" is a task or service`) {
		t.Errorf("kill with both kinds: %+v", r)
	}
}

func TestFailedLookupDoesNotSelectTheContainer(t *testing.T) {
	installHelpers(t, `echo "$*"`)
	for _, n := range []node{{errService: errdefs.ErrInternal}, {errTask: errdefs.ErrInternal}, {errService: call.ErrLocked()}} {
		daemon := n.serve(t)
		if r := daemon.Run(t, "kill", "box"); r.Status == 0 || r.Out != "" || !strings.Contains(r.Err, "muster container kill") {
			t.Errorf("kill: %+v", r)
		}
		if r := daemon.Run(t, "logs", "box"); r.Status != 0 {
			t.Errorf("logs: %+v", r)
		}
	}
	onWorker := call.ErrOnWorker("m1", errdefs.ErrFailedPrecondition)
	if r := (node{errService: onWorker, errTask: onWorker}).serve(t).Run(t, "kill", "box"); r.Status != 0 {
		t.Errorf("on a worker: %+v", r)
	}
}

func TestSharedCommandsReportAnUnreachableDaemon(t *testing.T) {
	for _, line := range []string{
		"attach web", "cp web:/f -", "exec web ls", "inspect web", "kill web", "logs web", "pause web", "restart web", "stats", "top web", "unpause web", "wait web",
	} {
		if r := clitest.Nobody().Run(t, strings.Fields(line)...); r.Status == 0 || !strings.Contains(r.Err, "cannot reach the muster daemon") {
			t.Errorf("%s: %+v", line, r)
		}
	}
}

// finder is a daemon that serves only ResolveTargets. The type node is a daemon that is too old to serve it.
type finder struct {
	insidepb.UnimplementedFinderServiceServer
}

func (finder) ResolveTargets(_ context.Context, r *insidepb.ResolveTargetsRequest) (*insidepb.ResolveTargetsResponse, error) {
	if !r.GetReadOnly() {
		return nil, errdefs.ErrInternal.WithMessage("undecided for " + r.GetCommand())
	}
	return &insidepb.ResolveTargetsResponse{Containers: r.GetNames()}, nil
}

func TestDaemonResolvesTargets(t *testing.T) {
	installHelpers(t, `echo "$*"`)
	daemon := clitest.Serve(t, func(r grpc.ServiceRegistrar) { insidepb.RegisterFinderServiceServer(r, finder{}) })
	if r := daemon.Run(t, "logs", "box"); r != (clitest.Result{Out: "logs -- box\n"}) {
		t.Errorf("logs: %+v", r)
	}
	if r := daemon.Run(t, "kill", "box"); r.Status == 0 || r.Out != "" || !strings.Contains(r.Err, "undecided for kill") {
		t.Errorf("kill: %+v", r)
	}
}

// failingOver is a worker whose manager has just stopped. Its second lookup reaches another manager.
type failingOver struct {
	insidepb.UnimplementedFinderServiceServer
	reconnected atomic.Bool
}

func (f *failingOver) ResolveTargets(_ context.Context, r *insidepb.ResolveTargetsRequest) (*insidepb.ResolveTargetsResponse, error) {
	if !f.reconnected.Swap(true) {
		return nil, errdefs.ErrUnavailable
	}
	return &insidepb.ResolveTargetsResponse{Containers: r.GetNames()}, nil
}

func TestLookupWaitsForAManager(t *testing.T) {
	installHelpers(t, `echo "$*"`)
	daemon := clitest.Serve(t, func(r grpc.ServiceRegistrar) { insidepb.RegisterFinderServiceServer(r, new(failingOver)) })
	if r := daemon.Run(t, "kill", "box"); r.Status != 0 || r.Out != "kill -- box\n" {
		t.Errorf("kill: %+v", r)
	}
}

type imageHolds struct {
	standalonepb.UnimplementedImageHoldServiceServer
}

func (imageHolds) HoldImages(_ *standalonepb.HoldImagesRequest, stream grpc.ServerStreamingServer[standalonepb.HoldImagesResponse]) error {
	return stream.Send(&standalonepb.HoldImagesResponse{})
}

// noStacks is the stack service of an empty cluster.
type noStacks struct {
	controlpb.UnimplementedStackServiceServer
}

func (noStacks) GetStack(context.Context, *controlpb.GetStackRequest) (*controlpb.GetStackResponse, error) {
	return nil, errdefs.ErrNotFound
}

// registerBuildServices registers what a deploy needs up to its build.
func registerBuildServices(r grpc.ServiceRegistrar) {
	standalonepb.RegisterImageHoldServiceServer(r, imageHolds{})
	controlpb.RegisterStackServiceServer(r, noStacks{})
}

func TestDeployStopsWhenTheBuildFails(t *testing.T) {
	installHelpers(t, echoArgs+"; cat; exit 3")
	const file = "services: {web: {build: .}}\n"
	daemon := clitest.Serve(t, registerBuildServices)
	r := daemon.RunWith(t, file, "stack", "deploy", "--build", "-c", "-", "--profile", "a", "Shop")
	want := "Using standard input; profiles: a\nBuilding shop-web\nmuster-compose compose --project-name shop --file - --profile a build\n" + file +
		"muster: the build failed; the stack was not changed\n"
	if r != (clitest.Result{Err: want, Status: 1}) {
		t.Errorf("%+v, want status 1 and %q", r, want)
	}
}

func TestDeployBuildsTheFilesThatTheProjectSelects(t *testing.T) {
	installHelpers(t, echoArgs+"; exit 3")
	dir := t.TempDir()
	t.Chdir(dir)
	for name, content := range map[string]string{
		"compose.yaml": "name: shop\nx-muster: {files: [compose.yaml, prod.yaml], env_files: [prod.env], profiles: [a]}",
		"prod.yaml":    "services: {web: {build: .}}", "prod.env": "",
	} {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	daemon := clitest.Serve(t, registerBuildServices)
	got := strings.ReplaceAll(daemon.RunWith(t, "", "stack", "deploy", "--build").Err, dir+"/", "")
	if want := "--project-name shop --file compose.yaml --file prod.yaml --env-file prod.env --profile a build"; !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestQuietDeployShowsOnlyAFailedBuild(t *testing.T) {
	daemon := clitest.Serve(t, registerBuildServices)
	for status, shown := range map[string]bool{"0": false, "3": true} {
		installHelpers(t, "echo step one; echo step two >&2; exit "+status)
		r := daemon.RunWith(t, "services: {web: {build: .}}\n", "stack", "deploy", "--build", "--quiet", "-c", "-", "shop")
		if strings.Contains(r.Err, "step one") != shown || strings.Contains(r.Err, "step two") != shown {
			t.Errorf("after a build with status %s: %+v", status, r)
		}
	}
}

// noCluster is the user service of a node outside a cluster.
type noCluster struct {
	accesspb.UnimplementedUserServiceServer
}

func (noCluster) CheckAccess(context.Context, *accesspb.CheckAccessRequest) (*accesspb.CheckAccessResponse, error) {
	return nil, errdefs.ErrFailedPrecondition.WithMessage("no cluster")
}

func TestDeployThatCannotSucceedBuildsNothing(t *testing.T) {
	installHelpers(t, echoArgs)
	daemon := clitest.Serve(t, func(r grpc.ServiceRegistrar) {
		registerBuildServices(r)
		accesspb.RegisterUserServiceServer(r, noCluster{})
	})
	r := daemon.RunWith(t, "services: {web: {build: .}}\n", "stack", "deploy", "--build", "-c", "-", "shop")
	if r.Status != 1 || !strings.HasPrefix(r.Err, "Using standard input\nmuster: no cluster") {
		t.Errorf("%+v, want only the error", r)
	}
}
