package containerio

import (
	"context"
	"encoding/json"
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	"google.golang.org/protobuf/encoding/prototext"

	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

func TestCommitPausesOnlyWhileItReads(t *testing.T) {
	const created, running, paused = standalonepb.State_STATE_CREATED, standalonepb.State_STATE_RUNNING, standalonepb.State_STATE_PAUSED
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		commit := func(pause bool, want standalonepb.State) {
			t.Helper()
			before := r.get(r.id).GetState()
			var during standalonepb.State
			r.must(RootFS{Containers: r.all}.quiesce(t.Context(), r.id, pause, func() error {
				during = r.get(r.id).GetState()
				return nil
			}))
			if after := r.get(r.id).GetState(); during != want || after != before {
				t.Errorf("the states were %v, %v, %v; want %[1]v, %[4]v, %[1]v", before, during, after, want)
			}
		}
		commit(true, created)
		r.start()
		commit(false, running)
		commit(true, paused)
		r.must(r.all.Pause(t.Context(), r.id))
		commit(true, paused)
	})
}

func TestFailedPauseFailsACommitUnlessTheContainerHasExited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.runtime.errFreeze = syscall.EIO
		r.start()
		commit := func() error {
			return RootFS{Containers: r.all}.quiesce(t.Context(), r.id, true, func() error { return nil })
		}
		if err := commit(); !errors.Is(err, syscall.EIO) {
			t.Errorf("got %v, want the error of the pause", err)
		}
		time.AfterFunc(time.Second, func() { r.runtime.signals <- syscall.SIGKILL })
		r.must(commit())
	})
}

func TestRemovalWaitsForACommitButFailsAnExport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		s := RootFS{Containers: r.all}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if err := s.quiesce(t.Context(), r.id, false, func() error { return r.remove(ctx) }); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a removal during a commit returned %v", err)
		}
		if err := s.read(r.id, func(*standalonepb.Container) error { return r.remove(t.Context()) }); !errdefs.IsNotFound(err) {
			t.Errorf("an export that a removal interrupted returned %v", err)
		}
	})
}

func TestCommitRejectsBadRequests(t *testing.T) {
	s := RootFS{Containers: newRig(t).all}
	for config, want := range map[string]error{"{": errdefs.ErrInvalidArgument, "": errdefs.ErrNotFound} {
		_, err := s.CommitContainer(t.Context(), &standalonepb.CommitContainerRequest{ContainerId: "missing", Config: []byte(config)})
		if !errors.Is(err, want) {
			t.Errorf("config %q: got %v, want %v", config, err, want)
		}
	}
}

func TestCommittedImageHasTheContainersSettingsAndOnlyAnonymousVolumes(t *testing.T) {
	spec := new(standalonepb.Spec)
	err := prototext.Unmarshal([]byte(`exposed_ports:"80/tcp" task{containers{
		command:"sh" args:"run" user:"me" dir:"/srv" health{test:["CMD", "probe"] retries:2}
		mounts{target:"/anonymous" volume{}} mounts{target:"/named" volume{volume{name:"data"}}} mounts{target:"/tmp" tmpfs{}}
	}}`), spec)
	if err != nil {
		t.Fatal(err)
	}
	base := dockerspec.DockerOCIImageConfig{}
	base.Shell = []string{"bash"}
	const want = `{"User":"me","ExposedPorts":{"80/tcp":{}},"Entrypoint":["sh"],"Cmd":["run"],"Volumes":{"/anonymous":{}},"WorkingDir":"/srv",` +
		`"Healthcheck":{"Test":["CMD","probe"],"Retries":2},"Shell":["bash"]}`
	if got, err := json.Marshal(overlay(base, configOf(spec))); string(got) != want {
		t.Errorf("got %s (%v), want %s", got, err, want)
	}
}
