package files_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/opencontainers/runtime-spec/specs-go"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/configtree"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/template"
	"github.com/muster/muster/worker/files"
)

// liveVolume is a container that mounts one tree at /v. Every call uses a new store, as after a restart of the daemon.
type liveVolume struct {
	t        *testing.T
	dir, at  string
	task     *clusterpb.Task
	content  []byte
	fetchErr error
}

func newLiveVolume(t *testing.T, live *clusterpb.LiveFile, entries ...string) *liveVolume {
	t.Helper()
	ref := key()
	ref.Target = "/v"
	_, _, dir := open(t)
	v := &liveVolume{t: t, dir: dir, task: taskWithFiles("t1", 0, ref)}
	v.task.Files[0].Tree, v.task.Files[0].Live = true, live
	v.revise(entries...)
	t.Cleanup(func() { v.must(v.store().Release("t1")) })
	return v
}

func (v *liveVolume) must(err error) {
	v.t.Helper()
	if err != nil {
		v.t.Fatal(err)
	}
}

func (v *liveVolume) store() *files.Store {
	return files.New(v.dir, func(context.Context, *dispatchpb.FetchFileRequest) (*dispatchpb.FetchFileResponse, error) {
		return &dispatchpb.FetchFileResponse{Content: v.content}, v.fetchErr
	})
}

// revise assigns a new revision with PATH=CONTENT entries.
func (v *liveVolume) revise(entries ...string) {
	var list []configtree.File
	for _, e := range entries {
		name, content, _ := strings.Cut(e, "=")
		list = append(list, configtree.File{Path: name, Mode: 0o644, Content: []byte(content)})
	}
	var err error
	v.content, err = configtree.Build(list)
	v.must(err)
	v.task.Files[0].Revision++
}

func (v *liveVolume) start(others ...specs.Mount) {
	v.t.Helper()
	v.must(v.store().Fetch(v.t.Context(), v.task))
	mounts, err := v.store().Make(v.task, template.Node{})
	v.must(err)
	v.must(files.AddMountPoints(mounts, others))
	v.at = mounts[0].Source
}

func (v *liveVolume) refresh() error {
	return v.store().Refresh(v.t.Context(), v.task, template.Node{})
}

func (v *liveVolume) list(name string) (found []string) {
	entries, err := os.ReadDir(filepath.Join(v.at, name))
	if err != nil {
		content, _ := os.ReadFile(filepath.Join(v.at, name))
		return []string{name + "=" + string(content)}
	}
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), "..") {
			found = append(found, v.list(filepath.Join(name, e.Name()))...)
		}
	}
	return found
}

func (v *liveVolume) expect(want ...string) {
	v.t.Helper()
	if got := v.list("."); !slices.Equal(got, want) {
		v.t.Errorf("the volume has %q, want %q", got, want)
	}
}

func TestLiveTreeChanges(t *testing.T) {
	for name, first := range map[string]*clusterpb.LiveFile{"live from the start": {}, "unpacked by an earlier release": nil} {
		t.Run(name, func(t *testing.T) {
			v := newLiveVolume(t, first, "a=1", "d/old=1", "gone/x=1", "shared/old=1")
			v.task.Spec.Containers[0].Mounts = []*clusterpb.Mount{{Target: "/v/shared/mounted"}}
			v.start(specs.Mount{Destination: "/v/shared/mounted"})
			mountPoint, err := os.Stat(v.at + "/shared/mounted")
			v.must(err)
			v.task.Files[0].Live = &clusterpb.LiveFile{}
			for _, entries := range [][]string{{"a=2", "d/new=2", "shared/new=2"}, nil, {"a/b=3", "d=3"}} {
				v.revise(entries...)
				v.must(v.refresh())
				v.expect(entries...)
			}
			if now, _ := os.Stat(v.at + "/shared/mounted"); !os.SameFile(mountPoint, now) {
				t.Error("the mount point was replaced")
			}
			if target, _ := os.Readlink(v.at + "/d"); target != "..data/d" {
				t.Errorf("d links to %q", target)
			}
			version, _ := os.Readlink(v.at + "/..data")
			v.must(v.refresh())
			if got, _ := filepath.Glob(v.at + "/..*"); !slices.Equal(got, []string{v.at + "/" + version, v.at + "/..data"}) {
				t.Errorf("without a change, the volume has %q, want only version %s", got, version)
			}
			if got, _ := os.ReadDir(v.dir + "/contents"); len(got) != 1 {
				t.Errorf("the node keeps %d revisions", len(got))
			}
		})
	}
}

func TestSubPathChangesAtTheNextStartWithoutManagers(t *testing.T) {
	v := newLiveVolume(t, &clusterpb.LiveFile{AtStart: true}, ".=1")
	v.start()
	v.revise(".=2")
	v.must(v.refresh())
	v.expect(".=1")
	v.revise(".=3")
	v.fetchErr = errdefs.ErrUnavailable
	if err := v.refresh(); !errdefs.IsUnavailable(err) {
		t.Errorf("refresh: %v", err)
	}
	v.start()
	v.expect(".=2")
}

func TestLiveFileBeforeTheFirstStart(t *testing.T) {
	v := newLiveVolume(t, &clusterpb.LiveFile{}, "a=1")
	v.must(v.refresh())
	if ids, _ := v.store().Tasks(); len(ids) > 0 {
		t.Errorf("a refresh created files for %q", ids)
	}
	v.fetchErr = errdefs.ErrPermissionDenied
	if err := v.store().Fetch(t.Context(), v.task); !errdefs.IsUnavailable(err) {
		t.Errorf("a superseded revision is not retried: %v", err)
	}
}

func TestNodeCompletesPodFields(t *testing.T) {
	v := newLiveVolume(t, &clusterpb.LiveFile{Fields: []*clusterpb.PodField{
		{Name: "cpu", Kind: clusterpb.PodField_KIND_NODE_CPU, Divisor: 1e6},
		{Name: "disk", Kind: clusterpb.PodField_KIND_NODE_STORAGE, Divisor: 1 << 60},
		{Name: "labels", Kind: clusterpb.PodField_KIND_LABELS},
		{Name: "note", Kind: clusterpb.PodField_KIND_ANNOTATIONS, Key: "n"},
	}}, "cpu=", "disk=", "labels=stored", "note=stored")
	v.start()
	cpu := fmt.Sprint("cpu=", 1000*runtime.NumCPU())
	v.expect(cpu, "disk=1", "labels=stored", "note=stored")
	v.task.Metadata = &clusterpb.TaskMetadata{Labels: map[string]string{"b": "2", "a": "1"}, Annotations: map[string]string{"n": "edited"}}
	v.must(v.refresh())
	v.expect(cpu, "disk=1", "labels=a=\"1\"\nb=\"2\"", "note=edited")
}
