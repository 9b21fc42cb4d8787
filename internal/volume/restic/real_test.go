package restic

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/integration/needs"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

const testKey = "AWS_ACCESS_KEY_ID=backups\nAWS_SECRET_ACCESS_KEY=s3cr3t/with+signs="

// fixture has a directory to back up, and a repository in a directory.
type fixture struct {
	*Program
	t    *testing.T
	repo *nodepb.Repository
	data string
}

func newFixture(t *testing.T, binary string) *fixture {
	t.Helper()
	f := &fixture{
		Program: New(t.TempDir(), func() (string, error) { return binary, nil }), t: t, data: filepath.Join(t.TempDir(), "_data"),
		repo: &nodepb.Repository{Spec: &clusterpb.BackupSpec{Destination: t.TempDir()}, Path: "cluster/db", Password: "hunter2"},
	}
	f.sh(`mkdir -p "$DATA" "${REPO%/*}"; head -c 100000 /dev/urandom >"$DATA/rows"`)
	return f
}

func withRestic(t *testing.T) *fixture {
	t.Helper()
	t.Parallel()
	return newFixture(t, filepath.Join(needs.Runtime(t, "restic"), "restic"))
}

func (f *fixture) sh(script string, args ...string) string {
	f.t.Helper()
	cmd := exec.Command("sh", append([]string{"-euc", script, "sh"}, args...)...)
	cmd.Env = append(os.Environ(), "DATA="+f.data, "REPO="+filepath.Join(f.repo.GetSpec().GetDestination(), f.repo.GetPath()))
	out, err := cmd.CombinedOutput()
	if err != nil {
		f.t.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) fails(err error, want string) {
	f.t.Helper()
	f.t.Log(err)
	if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "\n") || strings.Contains(got, "hunter2") {
		f.t.Errorf("got %q, want one line with %q", got, want)
	}
}

func ignoreProgress(int64, int64) error { return nil }

func (f *fixture) backup() (*nodepb.RepositoryBackup, error) {
	return f.Backup(f.t.Context(), f.repo, f.data, &nodepb.RepositoryBackup{
		At: timestamppb.Now(), Hostname: "w1", CaptureId: "c", Series: "s", Group: []string{"db", "wal"}, Consistency: clusterpb.Consistency_CONSISTENCY_HOOKED,
		VolumeSpec: &clusterpb.VolumeSpec{Name: "db", Labels: map[string]string{"keep": "daily=7,weekly=4 %\n"}}, Manual: true, Name: "before-migration",
		HeldSince: timestamppb.New(time.Unix(1e9, 1)),
	}, ignoreProgress)
}

func (f *fixture) mustBackup() *nodepb.RepositoryBackup {
	f.t.Helper()
	b, err := f.backup()
	f.must(err)
	return b
}

func (f *fixture) backupFails(want string) {
	f.t.Helper()
	_, err := f.backup()
	f.fails(err, want)
}

func (f *fixture) restore(b *nodepb.RepositoryBackup) (string, error) {
	parent := f.t.TempDir()
	return filepath.Join(parent, "_data"), f.Restore(f.t.Context(), f.repo, b.GetId(), parent, ignoreProgress)
}

func (f *fixture) expectOnly(want *nodepb.RepositoryBackup) {
	f.t.Helper()
	if got, err := f.List(f.t.Context(), f.repo); err != nil || len(got) != 1 || !proto.Equal(got[0], want) {
		f.t.Fatalf("listed %v, %v, want only %v", got, err, want)
	}
}

// TestRepositoryLifecycle uses one repository for all steps, because an initialization takes seconds.
func TestRepositoryLifecycle(t *testing.T) {
	f, ctx := withRestic(t), t.Context()
	f.sh(`cd "$DATA"; mkdir empty; ln rows link; ln -s /missing symlink; mkfifo fifo; echo >"$(printf 'a\n\377')"
		truncate -s 32M sparse; echo end >>sparse; chown -hR 70:71 .; chmod 2750 .; chmod 4711 rows
		mkdir -p "$REPO/keys"; echo interrupted >"$REPO/keys/$(printf %064d 0)"`)
	f.must(unix.Setxattr(f.data, "trusted.test", []byte("value"), 0))
	f.must(unix.Mknod(filepath.Join(f.data, "socket"), unix.S_IFSOCK, 0))
	first, second := f.mustBackup(), f.mustBackup()
	if second.GetAddedBytes() != 0 || second.GetDiskBytes() > 1<<20 {
		t.Errorf("the backup of unchanged sparse data is %v", second)
	}

	repo, err := f.repository(f.repo)
	f.must(err)
	whole, _, err := measure(ctx, f.data)
	f.must(err)
	f.must(repo.run(ctx, command{dir: filepath.Dir(f.data), args: []string{"backup", "--tag=contents=" + whole.String(), "--exclude=empty", "_data"}}))
	f.must(f.Prune(ctx, f.repo, []string{first.GetId(), "gone"}))
	f.sh(`test "$(ls "$REPO/snapshots")" = "$1"`, second.GetId())
	f.expectOnly(second)
	_, err = f.restore(first)
	f.fails(err, "has no backup")

	restored, err := f.restore(second)
	f.must(err)
	const describe = `cd "$1"; find . ! -type s -printf '%p %y %m %U:%G %n %T@ %l\n' | sort; cksum rows sparse; test $(du -s | cut -f1) -lt 2000`
	if got, want := f.sh(describe, restored), f.sh(describe, f.data); got != want {
		t.Errorf("restored\n%s\nwant\n%s", got, want)
	}
	_, err = unix.Getxattr(restored, "trusted.test", nil)
	f.must(err)

	f.repo.Password = "wrong"
	f.backupFails("password is wrong")
	f.repo.Password = "hunter2"
	f.must(f.Check(ctx, f.repo, 100))
	f.sh(`dd if=/dev/zero bs=1000 seek=50 count=1 conv=notrunc of="$(ls -S "$REPO"/data/*/* | head -1)"`)
	f.fails(f.Check(ctx, f.repo, 100), "is damaged")
	_, err = f.restore(second)
	f.fails(err, "is damaged")
	f.sh(`rm "$REPO/config"`)
	f.backupFails(`"config" is missing`)
	f.sh(`test ! -e "$REPO/config"; ls "$REPO"/keys/*`)
}

// restic does not sync its cache. After a power cut, a file can be empty or contain only zeros.
func TestDamagedCache(t *testing.T) {
	for name, damage := range map[string]string{"empty": `truncate -s 0 "$file"`, "zeros": `shred -n 0 -zx "$file"`} {
		t.Run(name, func(t *testing.T) {
			f := withRestic(t)
			damageCache := func() { f.sh(`for file in $(find "$1/cache" -type f); do `+damage+`; done; test -n "$file"`, f.dir) }
			first := f.mustBackup()
			damageCache()
			restored, err := f.restore(first)
			f.must(err)
			f.sh(`cmp "$1/rows" "$DATA/rows"`, restored)
			damageCache()
			second := f.mustBackup()
			damageCache()
			f.must(f.Prune(t.Context(), f.repo, []string{first.GetId()}))
			damageCache()
			f.expectOnly(second)
		})
	}
}

func TestDamagedSnapshotsDoNotHideTheOthers(t *testing.T) {
	f := withRestic(t)
	truncated, whole, overwritten := f.mustBackup(), f.mustBackup(), f.mustBackup()
	f.sh(`cd "$REPO/snapshots"; truncate -s 100 "$2"; echo damage | dd of="$3" conv=notrunc; rm -r "$1/cache"`, f.dir, truncated.GetId(), overwritten.GetId())
	listed, err := f.List(t.Context(), f.repo)
	f.must(err)
	unreadable := make(map[string]bool)
	for _, b := range listed {
		unreadable[b.GetId()] = Unreadable(b)
	}
	if want := map[string]bool{truncated.GetId(): true, whole.GetId(): false, overwritten.GetId(): true}; !maps.Equal(unreadable, want) {
		t.Errorf("unreadable: %v, want %v", unreadable, want)
	}
	_, err = f.restore(whole)
	f.must(err)
}

func TestDamagedRepository(t *testing.T) {
	needs.Long(t)
	f := withRestic(t)
	f.stall = 20 * time.Second
	b := f.mustBackup()
	f.sh(`cp -a "$REPO" "$REPO.whole"`)
	for _, damage := range []string{
		"rm data/*/*", "truncate -s 100 data/*/*", "rm index/*", "truncate -s 100 index/*", "truncate -s 100 snapshots/*",
		"truncate -s 100 config", "truncate -s 0 config", "truncate -s 100 keys/*", "rm keys/*",
	} {
		t.Log(damage)
		f.sh(`rm -rf "$REPO" "$1/cache"; cp -a "$REPO.whole" "$REPO"; cd "$REPO"; `+damage, f.dir)
		f.fails(f.Check(t.Context(), f.repo, 0), "is damaged")
		_, err := f.restore(b)
		f.fails(err, "is damaged")
	}
}

func TestFullDisk(t *testing.T) {
	needs.Long(t)
	f, small := withRestic(t), t.TempDir()
	f.must(unix.Mount("tmpfs", small, "tmpfs", 0, "size=5m"))
	t.Cleanup(func() { f.must(unix.Unmount(small, 0)) })
	f.repo.Spec.Destination = small
	f.backupFails("not shared with this node")
	const grow = `mkdir -p "$REPO"; head -c 3000000 /dev/urandom >"$DATA/rows"`
	f.sh(grow)
	b := f.mustBackup()
	f.sh(grow)
	f.backupFails("no space left")
	f.expectOnly(b)
	f.must(f.Check(t.Context(), f.repo, 100))
	f.fails(f.Restore(t.Context(), f.repo, b.GetId(), small, ignoreProgress), "no space left")
}

// useMinIO moves the fixture's repository to MinIO. The function intercept sees each request first, and returns true
// if it has handled the request.
func (f *fixture) useMinIO(intercept func(http.ResponseWriter, *http.Request) bool) {
	f.t.Helper()
	program, dir := needs.Cached(f.t, "minio/bin/minio"), f.t.TempDir()
	f.must(os.MkdirAll(filepath.Join(dir, "data/acme"), 0o700))
	free, err := net.Listen("tcp", "127.0.0.1:0")
	f.must(err)
	addr := free.Addr().String()
	f.must(free.Close())
	server := exec.CommandContext(f.t.Context(), program, "server", "--quiet", "--address", addr, filepath.Join(dir, "data"))
	server.Env = []string{
		"HOME=" + dir, "PATH=" + os.Getenv("PATH"), "MINIO_ROOT_USER=backups", "MINIO_ROOT_PASSWORD=s3cr3t/with+signs=",
		"MINIO_SITE_REGION=north", "MINIO_DOMAIN=s3.test", "MINIO_BROWSER=off", "MINIO_UPDATE=off", "MINIO_CI_CD=on",
	}
	f.must(server.Start())
	f.t.Cleanup(func() { _ = server.Wait() }) // it was killed
	f.repo.S3Key = []byte(testKey)
	f.repo.Spec = &clusterpb.BackupSpec{Destination: "s3://acme/prod", S3Endpoint: "http://" + addr, S3Region: "north"}
	f.eventually(func() error {
		_, err := f.List(f.t.Context(), f.repo)
		return err
	})
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: addr})
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !intercept(w, r) {
			forward.ServeHTTP(w, r)
		}
	}))
	f.t.Cleanup(proxy.Close)
	f.repo.Spec.S3Endpoint = proxy.URL
}

func (f *fixture) eventually(check func() error) {
	f.t.Helper()
	for deadline := time.Now().Add(time.Minute); check() != nil && time.Now().Before(deadline); {
		time.Sleep(20 * time.Millisecond)
	}
	f.must(check())
}

func TestS3Faults(t *testing.T) {
	needs.Long(t)
	f := withRestic(t)
	const hang = -1
	var fault atomic.Int64
	f.useMinIO(func(w http.ResponseWriter, r *http.Request) bool {
		switch status := fault.Load(); {
		case status == 0 || !strings.Contains(r.URL.Path, "/data/"):
			return false
		case status == hang:
			<-t.Context().Done()
		default:
			w.WriteHeader(int(status))
		}
		return true
	})
	b := f.mustBackup()
	f.sh(`echo more >"$DATA/more"`)
	f.stall = 20 * time.Second
	for status, want := range map[int64]string{hang: "no progress", http.StatusInsufficientStorage: "507", http.StatusForbidden: "Access Denied"} {
		fault.Store(status)
		f.backupFails(want)
		_, err := f.restore(b)
		f.fails(err, want)
	}
	fault.Store(0)
	f.expectOnly(b)
	f.must(f.Check(t.Context(), f.repo, 100))
	f.repo.Spec.Destination = "s3://missing"
	f.backupFails("NoSuchBucket")
	f.repo.S3Key = []byte(testKey + "x")
	f.backupFails("SignatureDoesNotMatch")
}

// TestKillAtEachWrite kills restic before each kind of change to the repository.
func TestKillAtEachWrite(t *testing.T) {
	needs.Long(t)
	f, pidFile := withRestic(t), filepath.Join(t.TempDir(), "pid")
	binary, _ := f.locate()
	f.script(fmt.Sprintf(`echo $$ >%s; exec %s "$@"`, pidFile, binary))
	var step atomic.Value
	step.Store("none")
	f.useMinIO(func(_ http.ResponseWriter, r *http.Request) bool {
		kind, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/acme/prod/cluster/db/"), "/")
		if !strings.Contains(r.UserAgent(), "minio-go") || !step.CompareAndSwap(r.Method+" "+kind, "none") {
			return false
		}
		f.sh(`kill -KILL "$(cat "$1")"`, pidFile)
		return true
	})
	killBackups := func(steps ...string) {
		for _, s := range steps {
			step.Store(s)
			f.sh(`head -c 100000 /dev/urandom >"$DATA/rows"`)
			f.backupFails("killed")
		}
	}
	killBackups("PUT keys", "PUT config")
	first, want := f.mustBackup(), f.sh(`cksum <"$DATA/rows"`)
	killBackups("PUT locks", "PUT data", "PUT index", "PUT snapshots")
	f.expectOnly(first)
	second := f.mustBackup()
	for _, s := range []string{"DELETE snapshots", "PUT index", "DELETE index", "DELETE data", "DELETE locks"} {
		step.Store(s)
		f.fails(f.Prune(t.Context(), f.repo, []string{second.GetId()}), "killed")
		restored, err := f.restore(first)
		if err != nil || f.sh(`cksum <"$1/rows"`, restored) != want {
			t.Fatalf("a kill at %s damaged the first backup: %v", s, err)
		}
	}
	f.expectOnly(first)
	f.mustBackup()
	f.must(f.Check(t.Context(), f.repo, 100))
}

func TestLiveLockIsKept(t *testing.T) {
	needs.Long(t)
	f := withRestic(t)
	f.mustBackup()
	repo, err := f.repository(f.repo)
	f.must(err)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan error, 1)
	go func() {
		done <- repo.run(ctx, command{args: []string{"backup", "--stdin-from-command", "/bin/sleep", "100"}})
	}()
	f.eventually(func() error {
		if f.sh(`ls "$REPO/locks"`) == "" {
			return errdefs.ErrNotFound
		}
		return nil
	})
	f.fails(f.Prune(t.Context(), f.repo, nil), "already locked")
	cancel()
	f.fails(<-done, "canceled")
	f.sh(`test -z "$(ls "$REPO/locks")"`)
}

func TestVirtualHostedBucketThroughProxy(t *testing.T) {
	needs.Long(t)
	f := withRestic(t)
	var host atomic.Value
	f.useMinIO(func(_ http.ResponseWriter, r *http.Request) bool {
		host.Store(r.Host)
		return false
	})
	proxy := f.repo.GetSpec().GetS3Endpoint()
	f.repo.Spec.S3Endpoint, f.repo.Spec.S3VirtualHosted = "http://s3.test", true
	repo, err := f.repository(f.repo)
	f.must(err)
	repo.env = append(repo.env, "HTTP_PROXY="+proxy, "NO_PROXY=none")
	f.must(repo.run(t.Context(), command{args: []string{"init"}}))
	if host.Load() != "acme.s3.test" {
		t.Errorf("restic addressed %s", host.Load())
	}
}

func TestPruneKeepsRewrittenBackups(t *testing.T) {
	f, ctx := withRestic(t), t.Context()
	f.sh(`echo leaked >"$DATA/token"`)
	f.mustBackup()
	repo, err := f.repository(f.repo)
	f.must(err)
	f.must(repo.run(ctx, command{args: []string{"rewrite", "--forget", "--exclude=token"}}))
	f.must(f.Prune(ctx, f.repo, nil))
	if f.sh(`ls "$REPO/snapshots"`) == "" {
		t.Error("the rewritten backup was deleted")
	}
}
