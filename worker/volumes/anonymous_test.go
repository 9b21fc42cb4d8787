package volumes

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/internal/host/diskspace"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/template"
)

// pollingKernel has no inotify, whose reads would block the fake clock.
type pollingKernel struct{ Kernel }

// anonymousNode is a store with a running daemon.
type anonymousNode struct {
	*Store
	t    *testing.T
	stop func()
	// capacity is the number of kept volumes that fit on the disk.
	capacity int
}

func withAnonymousNode(t *testing.T, f func(*anonymousNode)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		n := &anonymousNode{Store: New(t.TempDir()), t: t, stop: func() {}, capacity: 1000}
		n.restart()
		defer func() { n.stop() }()
		f(n)
	})
}

func (n *anonymousNode) restart() {
	n.stop()
	s := New(n.dir)
	s.Kernel, s.DiskReserve = pollingKernel{s.Kernel}, 400
	s.anonymous.measure = func(string) (diskspace.Usage, error) {
		return diskspace.Usage{Size: 1 << 30, Available: int64(500 + n.capacity - len(s.anonymous.origins()))}, nil
	}
	ctx, cancel := context.WithCancel(n.t.Context())
	n.Store, n.stop = s, func() { cancel(); synctest.Wait() }
	go func() { _ = Local{s}.RunAnonymous(ctx, slog.New(slog.DiscardHandler)) }()
}

func anonymousTask(id string, version uint64) *clusterpb.Task {
	mount := &clusterpb.Mount{Target: "/data", Source: &clusterpb.Mount_Volume{Volume: &clusterpb.VolumeMount{}}}
	return &clusterpb.Task{
		Id: id, ServiceName: "db", Slot: 1, SpecVersion: version, ServiceLabels: map[string]string{"team": "a", "muster.backup": "@daily"},
		Spec: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Mounts: []*clusterpb.Mount{mount}}}},
	}
}

// startAnonymous prepares a task whose image has the file "seed" in its volume, and returns the volume's path.
func startAnonymous(t *testing.T, s *Store, id string, version uint64) string {
	t.Helper()
	task := anonymousTask(id, version)
	dir := acquireVolume(t, s, id, 0, &clusterpb.VolumeMount{})
	write(t, dir, "seed", "image")
	if err := s.Users.TrackAnonymous(task, task.GetSpec().GetContainers()[0].GetMounts(), []string{"/data/app.conf"}); err != nil {
		t.Fatal(err)
	}
	return dir
}

// run runs a task that writes its ID to the file "row".
func (n *anonymousNode) run(id string, version uint64, uptime time.Duration) {
	write(n.t, startAnonymous(n.t, n.Store, id, version), "row", id)
	time.Sleep(uptime)
	release(n.t, n.Store, id)
	synctest.Wait()
}

// byRow returns the reported volumes, by the content of their file "row".
func (n *anonymousNode) byRow() map[string]*clusterpb.NodeVolume {
	list, err := n.Held()
	if err != nil {
		n.t.Fatal(err)
	}
	volumes := make(map[string]*clusterpb.NodeVolume)
	for _, v := range list {
		volumes[read(n.t, n.named(v.GetSpec().GetName()).data(), "row")] = v
	}
	return volumes
}

func (n *anonymousNode) expect(rows ...string) {
	n.t.Helper()
	synctest.Wait()
	if got := slices.Sorted(maps.Keys(n.byRow())); !slices.Equal(got, rows) {
		n.t.Errorf("the volumes have the rows %q, want %q", got, rows)
	}
}

func TestOnlyWrittenAnonymousVolumesAreKept(t *testing.T) {
	for name, c := range map[string]struct {
		change func(dir string) error
		kept   bool
	}{
		"nothing":      {func(string) error { return nil }, false},
		"mode":         {func(dir string) error { return os.Chmod(dir+"/seed", 0o644) }, false},
		"directory":    {func(dir string) error { return os.Mkdir(dir+"/tmp", 0o700) }, false},
		"mount point":  {func(dir string) error { return os.WriteFile(dir+"/app.conf", nil, 0o600) }, false},
		"empty file":   {func(dir string) error { return os.WriteFile(dir+"/new", nil, 0o600) }, true},
		"changed file": {func(dir string) error { return os.WriteFile(dir+"/seed", []byte("changed"), 0o600) }, true},
		"renamed file": {func(dir string) error { return os.Rename(dir+"/seed", dir+"/other") }, true},
	} {
		t.Run(name, func(t *testing.T) {
			withAnonymousNode(t, func(n *anonymousNode) {
				if err := c.change(startAnonymous(n.t, n.Store, "t1", 1)); err != nil {
					n.t.Fatal(err)
				}
				time.Sleep(time.Minute)
				reported := len(n.byRow()) > 0
				release(n.t, n.Store, "t1")
				if kept := len(n.byRow()) > 0; reported != c.kept || kept != c.kept {
					n.t.Errorf("reported %v, kept %v, want %v", reported, kept, c.kept)
				}
			})
		})
	}
}

func TestAWriteBeyondTheSampleIsFoundAtTheRelease(t *testing.T) {
	withAnonymousNode(t, func(n *anonymousNode) {
		dir := startAnonymous(n.t, n.Store, "t1", 1)
		for i := range sampleEntries {
			if err := os.Mkdir(fmt.Sprint(dir, "/a", i), 0o700); err != nil {
				n.t.Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		write(n.t, dir, "row", "deep")
		time.Sleep(time.Minute)
		n.expect()
		release(n.t, n.Store, "t1")
		n.expect("deep")
	})
}

func TestAnAnonymousVolumeOutlastsItsTaskForADay(t *testing.T) {
	withAnonymousNode(t, func(n *anonymousNode) {
		dir := startAnonymous(n.t, n.Store, "t1", 1)
		n.restart()
		write(n.t, dir, "row", "t1")
		time.Sleep(25 * time.Hour)
		v := n.byRow()["t1"]
		if v.GetAnonymous().GetTarget() != "/data" || v.GetAnonymous().GetExpiresAt() != nil || !maps.Equal(v.GetSpec().GetLabels(), map[string]string{"team": "a"}) {
			n.t.Errorf("while the task runs: %v", v)
		}
		if got := read(n.t, acquireVolume(n.t, n.Store, "t1", 0, &clusterpb.VolumeMount{}), "row"); got != "t1" {
			n.t.Errorf("a restart in place reads %q", got)
		}
		release(n.t, n.Store, "t1")
		if got := n.byRow()["t1"].GetAnonymous().GetExpiresAt().AsTime(); time.Until(got) != 24*time.Hour {
			n.t.Errorf("it expires at %v", got)
		}
		time.Sleep(24*time.Hour - time.Minute)
		n.restart()
		n.expect("t1")
		time.Sleep(2 * time.Minute)
		n.expect()
	})
}

func TestACrashLoopKeepsTwentyVolumes(t *testing.T) {
	withAnonymousNode(t, func(n *anonymousNode) {
		n.run("deployed", 1, time.Second)
		n.run("first", 2, time.Second)
		want := []string{"crash9", "deployed", "first"}
		for i := range 18 {
			row := fmt.Sprint("reboot", i)
			n.run(row, 2, 2*time.Minute)
			want = append(want, row)
		}
		for i := range 10 {
			n.run(fmt.Sprint("crash", i), 2, time.Minute)
		}
		time.Sleep(time.Minute)
		slices.Sort(want)
		n.expect(want...)
	})
}

func TestKeptVolumesYieldTheirSpace(t *testing.T) {
	withAnonymousNode(t, func(n *anonymousNode) {
		write(n.t, startAnonymous(n.t, n.Store, "running", 9), "row", "running")
		n.run("database", 1, time.Hour)
		n.run("short", 2, time.Second)
		n.run("medium", 3, time.Minute)
		n.stop()
		n.capacity = 3
		n.restart()
		n.expect("database", "medium", "running")
		_ = n.checkSpace(1 << 60) // a copy that cannot fit
		n.expect("database", "medium", "running")
		n.stop()
		n.capacity = 0
		n.restart()
		n.expect("running")
	})
}

func TestAMountByNameKeepsAnAnonymousVolume(t *testing.T) {
	for _, whileRunning := range []bool{false, true} {
		withAnonymousNode(t, func(n *anonymousNode) {
			write(n.t, startAnonymous(n.t, n.Store, "old", 1), "row", "old")
			time.Sleep(time.Minute)
			if !whileRunning {
				release(n.t, n.Store, "old")
			}
			next, mount := anonymousTask("next", 2), named(n.byRow()["old"].GetSpec().GetName())
			next.Spec.Containers[0].Mounts[0].Source = &clusterpb.Mount_Volume{Volume: mount}
			acquireVolume(n.t, n.Store, "next", 0, mount)
			waited := false
			err := n.Users.AdmitTask(n.t.Context(), next, template.Node{}, func(string) {
				waited = true
				release(n.t, n.Store, "old")
			})
			if err != nil || waited != whileRunning {
				n.t.Errorf("waited for the old task: %v, want %v; %v", waited, whileRunning, err)
			}
			release(n.t, n.Store, "next")
			time.Sleep(48 * time.Hour)
			n.expect("old")
			if v := n.byRow()["old"]; v.GetAnonymous() != nil {
				n.t.Errorf("still anonymous: %v", v)
			}
		})
	}
}

func TestAnonymousVolumesOfOtherReleases(t *testing.T) {
	withAnonymousNode(t, func(n *anonymousNode) {
		write(n.t, acquireVolume(n.t, n.Store, "t1", 0, &clusterpb.VolumeMount{}), "row", "t1") // not tracked
		n.Users.ResumeTasks([]*clusterpb.Task{anonymousTask("t1", 1)}, template.Node{}, func(string) bool { return false })
		time.Sleep(time.Minute)
		n.expect("t1")
		n.stop()
		if err := os.RemoveAll(filepath.Join(n.dir, tasksDir)); err != nil { // as after a downgrade
			n.t.Fatal(err)
		}
		n.restart()
		time.Sleep(25 * time.Hour)
		n.expect()
	})
}

// An earlier release also mounted the image's volume at the target of a config.
func TestAVolumeAtAConfigIsResumed(t *testing.T) {
	withAnonymousNode(t, func(n *anonymousNode) {
		task := anonymousTask("t1", 1)
		task.Spec.Containers = []*clusterpb.ContainerSpec{{Image: "db", Files: []*clusterpb.FileReference{{Kind: file.Config, Name: "conf"}}}}
		task.Images = []*clusterpb.ResolvedImage{{Image: "db", Volumes: []string{"/conf", "/data"}}}
		targets := task.GetImages()[0].GetVolumes()
		for number, target := range targets {
			write(n.t, acquireVolume(n.t, n.Store, "t1", number, &clusterpb.VolumeMount{}), "row", target)
		}
		n.Users.ResumeTasks([]*clusterpb.Task{task}, template.Node{}, func(string) bool { return false })
		time.Sleep(time.Minute)
		n.expect(targets...)
		for row, v := range n.byRow() {
			if got := v.GetAnonymous().GetTarget(); got != row {
				n.t.Errorf("the volume at %s is reported at %s", row, got)
			}
		}
	})
}

func TestTheNotifierSignalsAWrite(t *testing.T) {
	dir, s := t.TempDir(), New(t.TempDir())
	notifier(t.Context(), s.anonymous.written)(dir)
	write(t, dir, "row", "1")
	<-s.anonymous.written
}
