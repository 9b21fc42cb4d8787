package containerio

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/muster/muster/internal/volume/archive"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	statspb "github.com/muster/muster/proto/stats/v1"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/containerd"
	"github.com/muster/muster/worker/stats"
)

// rootIn opens a directory as the root of every running container.
type rootIn struct {
	executor.Inside
	dir string
}

func (r rootIn) Root(context.Context, string) (archive.Root, error) {
	dir, err := os.Open(r.dir)
	return archive.Root{Dir: dir}, err
}

func TestFilesOfARunningContainerComeFromItsProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, dir := newRig(t), t.TempDir()
		r.all.Runtime = rootIn{dir: dir}
		r.start()
		var opened archive.Root
		open := func() error {
			return r.all.WithRoot(t.Context(), r.id, func(root archive.Root) error {
				opened = root
				return nil
			})
		}
		r.must(open())
		if err := opened.Close(); !errors.Is(err, fs.ErrClosed) {
			t.Errorf("the root was left open: %v", err)
		}
		r.must(os.Remove(dir))
		if err := open(); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("got %v, want the runtime's error", err)
		}
	})
}

func TestEtcBelongsToTheOwnerOfTheNetworkNamespace(t *testing.T) {
	r, dir := newRig(t), t.TempDir()
	x, err := containerd.New(containerd.Config{StateDir: dir, RunDir: r.all.RunDir, CgroupParent: "/muster"})
	r.must(err)
	r.all.Executor = containerd.NewStandalone(t.Context(), x, nil)
	etc := filepath.Join(dir, "tasks", r.id)
	r.must(os.MkdirAll(etc, 0o700))
	r.must(os.WriteFile(filepath.Join(etc, "hosts"), nil, 0o600))
	joined := r.get(r.create(func(s *standalonepb.Spec) {
		s.NetworkMode, s.NetworkContainer = standalonepb.Spec_NETWORK_MODE_CONTAINER, r.id
	}))
	if got := r.all.EtcDir(joined); got != etc {
		t.Errorf("got %q, want %q", got, etc)
	}
	r.must(r.remove(t.Context()))
	if got := r.all.EtcDir(joined); got != "" {
		t.Errorf("got %q after the owner's removal", got)
	}
}

// idleMeter finds every container.
type idleMeter struct{ stats.Meter }

func (idleMeter) Container(*clusterpb.Task, int) (*statspb.Sample, error) {
	return new(statspb.Sample), nil
}

func TestContainerIsMeasuredUnderItsOwnCgroupParent(t *testing.T) {
	for parent, want := range map[string]error{"": nil, "missing": fs.ErrNotExist} {
		r := newRig(t, func(s *standalonepb.Spec) { s.Runtime = &standalonepb.Runtime{CgroupParent: parent} })
		m := Meter{Meter: idleMeter{}, Engine: r.all.Engine}
		if _, err := m.Container(r.all.Task(r.get(r.id)), 0); !errors.Is(err, want) {
			t.Errorf("parent %q: got %v, want %v", parent, err, want)
		}
	}
}
