package restic_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/volume/restic"
	"github.com/muster/muster/internal/volume/restic/restictest"
	nodepb "github.com/muster/muster/proto/node/v1"
)

func TestFormerRepositories(t *testing.T) {
	ctx, fake, progress := t.Context(), new(restictest.Fake), func(int64, int64) error { return nil }
	engine, old := restic.WithFormer(fake), &nodepb.Repository{Path: "old", Password: "1"}
	current := &nodepb.Repository{Path: "new", Password: "3", Former: []*nodepb.Repository_Former{{Path: "unused", Password: "2"}, {Path: "old", Password: "1"}}}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	store := func(r *nodepb.Repository, second int64) string {
		b, err := engine.Backup(ctx, r, t.TempDir(), &nodepb.RepositoryBackup{At: timestamppb.New(time.Unix(second, 0))}, progress)
		must(err)
		return b.GetId()
	}
	expect := func(want string) {
		t.Helper()
		list, err := engine.List(ctx, current)
		got := ""
		for _, b := range list {
			got += fmt.Sprintf("%d:%t ", b.GetAt().GetSeconds(), b.GetFormerKey())
		}
		if err != nil || got != want {
			t.Fatalf("listed %q, %v, want %q", got, err, want)
		}
	}
	if err := engine.Check(ctx, current, 0); !errdefs.IsNotFound(err) {
		t.Errorf("the check without any repository: %v", err)
	}
	first, second, _ := store(old, 1), store(old, 2), store(old, 3)
	must(engine.Prune(ctx, current, []string{first}))
	fake.DamageNewest("old")
	expect("0:true 2:true ") // the unreadable backup may be the newest

	store(current, 4)
	expect("2:true 4:false ")
	must(engine.Restore(ctx, current, second, t.TempDir(), progress))
	if err := engine.Restore(ctx, current, first, t.TempDir(), progress); !errdefs.IsNotFound(err) {
		t.Errorf("the restore of a deleted backup: %v", err)
	}
	if err := engine.Check(ctx, current, 0); !errors.Is(err, restic.ErrUnreadable) {
		t.Errorf("the check of a former repository with an unreadable backup: %v", err)
	}
	fake.RemoveUnreadable("old")
	must(engine.Check(ctx, current, 0))
	fake.Damage("old")
	if err := engine.Check(ctx, current, 0); !errdefs.IsDataLoss(err) {
		t.Errorf("the check of a damaged former repository: %v", err)
	}
}
