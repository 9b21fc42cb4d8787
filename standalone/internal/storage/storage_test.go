package storage

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/diskusage"
	"github.com/muster/muster/worker/volumes"
)

func TestVolumeIsCreatedOnceAndRemovedOnlyWhenUnused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, store := t.Context(), volumes.New(t.TempDir())
		s := Server{Disk: diskusage.Server{Volumes: store}}
		create := func(name, owner string) error {
			spec := &clusterpb.VolumeSpec{Name: name, Labels: map[string]string{"owner": owner}}
			_, err := s.CreateLocalVolume(ctx, &standalonepb.CreateLocalVolumeRequest{Spec: spec})
			return err
		}
		remove := func(users ...string) error {
			store.Containers = func(string) []string { return users }
			_, err := s.RemoveLocalVolume(ctx, &standalonepb.RemoveLocalVolumeRequest{Name: "data"})
			return err
		}
		expect := func(step string, err, want error) {
			t.Helper()
			if !errors.Is(err, want) {
				t.Fatalf("%s: got %v, want %v", step, err, want)
			}
		}
		expect("create", create("data", "first"), nil)
		expect("create again", create("data", "second"), errdefs.ErrAlreadyExists)
		expect("invalid name", create("a/b", "first"), errdefs.ErrInvalidArgument)
		expect("remove while in use", remove("web"), errdefs.ErrFailedPrecondition)

		list, err := s.ListLocalVolumes(ctx, nil)
		expect("list", err, nil)
		if v := list.GetVolumes(); len(v) != 1 || !v[0].GetStandalone() || v[0].GetSpec().GetLabels()["owner"] != "first" {
			t.Errorf("the volumes are %v, want only the first", v)
		}

		expect("remove", remove(), nil)
		_, err = s.GetLocalVolume(ctx, &standalonepb.GetLocalVolumeRequest{Name: "data"})
		expect("get after the removal", err, errdefs.ErrNotFound)
		synctest.Wait() // the data is deleted in the background
	})
}
