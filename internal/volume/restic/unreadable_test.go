package restic

import (
	"encoding/json"
	"io"
	"path/filepath"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/proto/call"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// damage truncates the file of a backup, and returns a function that puts it back. The node's cache still has a copy.
func (f *fixture) damage(b *nodepb.RepositoryBackup) (repair func()) {
	saved := f.t.TempDir()
	f.sh(`cp "$REPO/snapshots/$1" "$2"; truncate -s 100 "$REPO/snapshots/$1"`, b.GetId(), saved)
	return func() { f.sh(`cp "$2/$1" "$REPO/snapshots"`, b.GetId(), saved) }
}

func (f *fixture) clearCache() { f.sh(`rm -r "$1/cache"`, f.dir) }

func (f *fixture) parentOf(b *nodepb.RepositoryBackup) string {
	f.t.Helper()
	repo, err := f.repository(f.repo)
	f.must(err)
	var stored struct {
		Parent string `json:"parent"`
	}
	f.must(repo.run(f.t.Context(), command{
		args:   []string{"cat", "--no-lock", "snapshot", b.GetId()},
		stdout: func(out io.Reader) error { return json.NewDecoder(out).Decode(&stored) },
	}))
	return stored.Parent
}

func TestBackupsContinueAfterADamagedSnapshot(t *testing.T) {
	f := withRestic(t)
	only := f.mustBackup()
	f.damage(only)
	f.clearCache()
	whole, newest := f.mustBackup(), f.mustBackup()
	f.damage(newest)
	f.clearCache()
	f.sh(`echo more >>"$DATA/rows"`)
	next := f.mustBackup()
	if parent := f.parentOf(next); parent != whole.GetId() {
		t.Errorf("the parent is %q, want the last readable backup %s", parent, whole.GetId())
	}
	restored, err := f.restore(next)
	f.must(err)
	f.sh(`cmp "$1/rows" "$DATA/rows"`, restored)
	_, err = f.restore(newest)
	f.fails(err, "is damaged")

	list := func(b *nodepb.RepositoryBackup) error {
		request := &nodepb.ListBackupFilesRequest{Repository: f.repo, BackupId: b.GetId(), Recursive: true}
		return ListFiles(t.Context(), f.Program, request, func(*nodepb.BackupFile) error { return nil })
	}
	read := func(b *nodepb.RepositoryBackup) error {
		request := &nodepb.ReadBackupFileRequest{Repository: f.repo, BackupId: b.GetId(), Path: "rows"}
		return ReadFile(t.Context(), f.Program, request, func(*nodepb.BackupFile) error { return nil }, io.Discard)
	}
	f.must(list(whole))
	f.must(read(whole))
	f.fails(list(newest), "is damaged")
	f.fails(read(newest), "is damaged")
}

func (f *fixture) expectUnreadable(err error, b *nodepb.RepositoryBackup) {
	f.t.Helper()
	f.fails(err, "(snapshots/"+b.GetId()+"): put back an intact copy, or delete the file")
	if !errdefs.IsDataLoss(err) || call.ReasonOf(err) != call.ReasonBackupUnreadable {
		f.t.Errorf("%v has the reason %q", err, call.ReasonOf(err))
	}
}

func TestPruneDeletesNothingWhileASnapshotIsDamaged(t *testing.T) {
	f, ctx := withRestic(t), t.Context()
	expired := f.mustBackup()
	f.sh(`head -c 100000 /dev/urandom >"$DATA/rows"`)
	damaged := f.mustBackup()
	repair := f.damage(damaged)
	f.clearCache()
	const listFiles = `find "$REPO" -type f | sort`
	before := f.sh(listFiles)
	f.expectUnreadable(f.Prune(ctx, f.repo, []string{expired.GetId()}), damaged)
	if after := f.sh(listFiles); after != before {
		t.Errorf("the repository has\n%s\nwant\n%s", after, before)
	}
	repair()
	f.must(f.Prune(ctx, f.repo, []string{expired.GetId()}))
	f.expectOnly(damaged)
	restored, err := f.restore(damaged)
	f.must(err)
	f.sh(`cmp "$1/rows" "$DATA/rows"`, restored)
}

func TestCheckSeparatesADamagedSnapshotFromDamagedData(t *testing.T) {
	f, ctx := withRestic(t), t.Context()
	damaged := f.mustBackup()
	pack := f.sh(`printf %s "$(ls -S "$REPO"/data/*/* | head -1)"`) // only the damaged snapshot uses it
	f.sh(`head -c 100000 /dev/urandom >"$DATA/rows"`)
	whole := f.mustBackup()
	f.damage(damaged)
	f.expectUnreadable(f.Check(ctx, f.repo, 100), damaged)

	f.sh(`cp -a "$REPO" "$REPO.saved"`)
	for _, damage := range []string{`dd if=/dev/zero bs=1000 seek=50 count=1 conv=notrunc of="$1"`, `rm "$REPO"/index/*`} {
		f.sh(damage, pack)
		err := f.Check(ctx, f.repo, 100)
		if !errdefs.IsDataLoss(err) || call.ReasonOf(err) != "" {
			t.Errorf("%s: got %v with the reason %q, want other damage", damage, err, call.ReasonOf(err))
		}
		f.sh(`rm -r "$REPO"; cp -a "$REPO.saved" "$REPO"`)
	}

	f.sh(`rm "$REPO/snapshots/$1"`, damaged.GetId())
	f.must(f.Check(ctx, f.repo, 100))
	f.must(f.Prune(ctx, f.repo, nil))
	f.expectOnly(whole)
}

func TestCheckReportsDeniedDataBesideADamagedSnapshot(t *testing.T) {
	needs.Root(t, "dropping capabilities")
	needs.Programs(t, "setpriv")
	f := withRestic(t)
	damaged := f.mustBackup()
	f.mustBackup()
	f.damage(damaged)
	f.sh(`chmod 0 "$(ls -S "$REPO"/data/*/* | head -1)"`)
	restic, err := f.locate()
	f.must(err)
	unprivileged := filepath.Join(t.TempDir(), "restic")
	f.sh(`printf '#!/bin/sh\nexec %s --bounding-set=-all %s "$@"\n' "$(command -v setpriv)" "$1" >"$2"; chmod +x "$2"`, restic, unprivileged)
	f.locate = func() (string, error) { return unprivileged, nil }
	if err := f.Check(t.Context(), f.repo, 100); err == nil || call.ReasonOf(err) != "" {
		t.Errorf("got %v with the reason %q, want other damage", err, call.ReasonOf(err))
	}
}
