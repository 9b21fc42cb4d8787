package volumes

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"

	"github.com/muster/muster/internal/volume/restic/restictest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

type repositoryStream[T nodepb.BackUpVolumesResponse | nodepb.RestoreVolumesResponse] struct{ grpc.ServerStream }

func (repositoryStream[T]) Context() context.Context { return context.Background() }

func (repositoryStream[T]) Send(*T) error { return nil }

// restoreRig has the volumes db and wal. They contained "old" at their backup, and now contain "new".
type restoreRig struct {
	BackupServer
	t       *testing.T
	fake    *restictest.Fake
	request *nodepb.RestoreVolumesRequest
}

func withBackups(t *testing.T, f func(*restoreRig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s, fake, backup := New(t.TempDir()), new(restictest.Fake), new(nodepb.BackUpVolumesRequest)
		s.Kernel, s.DiskReserve = unsynced{}, 1
		r := &restoreRig{BackupServer{Store: s, Repositories: fake}, t, fake, &nodepb.RestoreVolumesRequest{RestoreId: "r", Replace: true}}
		for i, name := range []string{"db", "wal"} {
			write(t, acquireVolume(t, s, "task", i, named(name)), "rows", "old")
			backup.Volumes = append(backup.Volumes, &nodepb.BackUpVolumesRequest_Source{Name: name, Repository: &nodepb.Repository{Path: name}})
		}
		must(t, r.BackUpVolumes(backup, repositoryStream[nodepb.BackUpVolumesResponse]{}))
		for _, v := range backup.GetVolumes() {
			write(t, s.named(v.GetName()).data(), "rows", "new")
			r.request.Volumes = append(r.request.Volumes, &nodepb.RestoreVolumesRequest_Target{
				Volume: &clusterpb.Volume{Spec: named(v.GetName()).GetVolume()}, Repository: v.GetRepository(), BackupId: fake.Backups(v.GetName())[0].GetId(),
			})
		}
		release(t, s, "task")
		f(r)
	})
}

func (r *restoreRig) restore() error {
	return r.RestoreVolumes(r.request, repositoryStream[nodepb.RestoreVolumesResponse]{})
}

func (r *restoreRig) order(phase clusterpb.VolumeRestore_Phase) {
	var list []*clusterpb.Volume
	for _, v := range r.request.GetVolumes() {
		list = append(list, &clusterpb.Volume{Spec: v.GetVolume().GetSpec(), Restore: &clusterpb.VolumeRestore{Id: "r", Phase: phase}})
	}
	must(r.t, r.Store.Order(list))
}

func (r *restoreRig) expect(want string) {
	r.t.Helper()
	synctest.Wait()
	drafts, _ := filepath.Glob(filepath.Join(r.Store.dir, ".new-*"))
	got := fmt.Sprintf("%s %s, %d drafts", read(r.t, r.Store.named("db").data(), "rows"), read(r.t, r.Store.named("wal").data(), "rows"), len(drafts))
	if got != want {
		r.t.Errorf("got %s, want %s", got, want)
	}
}

func TestRestoreInTwoSteps(t *testing.T) {
	withBackups(t, func(r *restoreRig) {
		r.request.DownloadOnly = true
		r.order(clusterpb.VolumeRestore_PHASE_DOWNLOADING)
		must(t, r.restore())
		r.expect("new new, 2 drafts")
		r.order(clusterpb.VolumeRestore_PHASE_CANCELED)
		r.expect("new new, 0 drafts")

		r.order(clusterpb.VolumeRestore_PHASE_DOWNLOADING)
		must(t, r.restore())
		r.fake.Fail(errors.New("the installation must not read the repository"))
		r.request.DownloadOnly = false
		must(t, r.restore())
		r.expect("old old, 0 drafts")

		write(t, r.Store.named("db").data(), "rows", "later")
		must(t, r.restore())
		r.expect("later old, 0 drafts")
	})
}

func TestRestoreUnderStoppedContainer(t *testing.T) {
	withBackups(t, func(r *restoreRig) {
		container := strings.Repeat("c", 64)
		r.Store.Containers = func(string) []string { return []string{"box"} }
		must(t, r.Store.named("db").markStandalone())
		acquireVolume(t, r.Store, container, 0, named("db"))
		for _, v := range r.request.GetVolumes() {
			v.Standalone = v.GetVolume().GetSpec().GetName() == "db"
		}
		must(t, r.restore())
		r.expect("old old, 0 drafts")
		if db, wal := r.Store.named("db").isStandalone(), r.Store.named("wal").isStandalone(); !db || wal {
			t.Errorf("standalone: db %t, wal %t; want only db", db, wal)
		}
	})
}

func TestFailedRestoreChangesNoVolume(t *testing.T) {
	for want, fault := range map[string]func(*restoreRig){
		"damaged":         func(r *restoreRig) { r.fake.Damage("wal") },
		"no space left":   func(r *restoreRig) { r.request.Volumes[1].DiskBytes = 1 << 60 },
		"a task is using": func(r *restoreRig) { acquireVolume(r.t, r.Store, "task", 0, named("wal")) },
		"already has":     func(r *restoreRig) { r.request.Replace = false },
		"listed twice":    func(r *restoreRig) { r.request.Volumes[1].Volume.Spec.Name = "db" },
		"../x":            func(r *restoreRig) { r.request.Volumes[1].Volume.Spec.Name = "../x" },
		"stop the container first": func(r *restoreRig) {
			r.request.DownloadOnly = true
			mounts := []*clusterpb.Mount{{Source: &clusterpb.Mount_Volume{Volume: named("db")}}}
			r.Store.Users.ResumeContainer(&clusterpb.Task{Id: strings.Repeat("c", 64), Spec: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Mounts: mounts}}}})
		},
		"exceeds the volume's size limit": func(r *restoreRig) {
			r.request.Volumes[1].Volume.Spec = limited("small").GetVolume()
			r.request.Volumes[1].DiskBytes = 1 << 40
		},
	} {
		withBackups(t, func(r *restoreRig) {
			fault(r)
			if err := r.restore(); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("got %v, want %q", err, want)
			}
			r.expect("new new, 0 drafts")
		})
	}
}
