package engine

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/executor/containerd"
)

// restoreRecorder records the containers whose sandboxes the engine keeps. Its first call fails.
type restoreRecorder struct {
	Networks
	calls int
	kept  []string
}

func (n *restoreRecorder) Restore(_ context.Context, alive []*standalonepb.Container) error {
	n.calls++
	if n.calls == 1 {
		return errdefs.ErrUnavailable
	}
	for _, c := range alive {
		n.kept = append(n.kept, c.GetName())
	}
	return nil
}

func TestRestoreIsRetriedAndKeepsOnlyWhatRuns(t *testing.T) {
	run(t, func(r *rig) {
		web, job, unsaved := r.started("web"), r.started("job"), r.create("unsaved")
		r.halt()
		r.exit(job, 0)
		// The daemon crashed after it had created this process, but before it had saved the start.
		cfg := r.Engine.cfg
		_, err := cfg.Runtime.Load(r.Context(), containerd.Container{Task: &clusterpb.Task{Id: unsaved}})
		r.must(err)

		networks := &restoreRecorder{Networks: cfg.Networks}
		cfg.Networks = networks
		r.Engine, err = New(cfg)
		r.must(err)
		ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
		defer cancel()
		r.must(r.Engine.Run(ctx))
		r.expectList("kept sandboxes", networks.kept, "web")
		r.expectList("processes", slices.Sorted(maps.Keys(r.processes)), web)
	})
}

func TestDamageIsReportedUntilTheContainerIsRemoved(t *testing.T) {
	for content, want := range map[string]string{`{"format":2}`: "it has format 2", `{"format":1}`: "it is incomplete"} {
		run(t, func(r *rig) {
			id := r.create("web")
			r.halt()
			r.must(os.WriteFile(filepath.Join(r.dir, id+live), []byte(content), 0o600))
			r.boot()
			if got := fmt.Sprint(Damage(r.Engine)); !strings.Contains(got, want) || !strings.Contains(got, "muster rm "+id[:12]) {
				r.Errorf("%s: got %q, want %q and the remedy", content, got, want)
			}
			r.must(r.remove(id, false))
			r.must(Damage(r.Engine))
		})
	}
}

func TestPermanentFailureEndsTheRestarts(t *testing.T) {
	run(t, func(r *rig) {
		id := r.started("web", policy(always, 0))
		r.with(func() { r.fail["Load"] = syscall.ENOTDIR })
		r.exit(id, 1)
		time.Sleep(time.Hour)
		r.expect(id, exited, 127)
	})
}

func TestOnlyFailuresWithoutACallerAreLogged(t *testing.T) {
	run(t, func(r *rig) {
		var logged strings.Builder
		r.Engine.cfg.Log = slog.New(slog.NewTextHandler(&logged, nil))
		id := r.started("web")
		r.with(func() { r.fail["Create"], r.fail["Detach"] = syscall.ENOSPC, syscall.EBUSY })
		_, err := r.CreateContainer(r.Context(), &standalonepb.CreateContainerRequest{Spec: newSpec()})
		r.expectError(err, syscall.ENOSPC, "")
		r.exit(id, 3)
		r.expect(id, exited, 3)
		r.must(r.remove(id, false))
		if got := logged.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "detach it from its networks") {
			r.Errorf("the log is %q, want only the failed detach", got)
		}
	})
}
