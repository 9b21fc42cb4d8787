package restic

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// script replaces restic with a shell script.
func (f *fixture) script(body string) {
	path := filepath.Join(f.t.TempDir(), "restic")
	f.sh(`printf '#!/bin/sh\n%s\n' "$2" >"$1"; chmod +x "$1"`, path, body)
	f.locate = func() (string, error) { return path, nil }
}

func withScript(t *testing.T, body string) *fixture {
	t.Helper()
	f := newFixture(t, "")
	f.script(body)
	f.sh(`mkdir -p "$REPO/snapshots"; touch "$REPO/config"`)
	return f
}

func TestFailedBackups(t *testing.T) {
	for want, script := range map[string]string{
		"rows: input/output error":   `echo '{"message_type":"error","item":"rows","error":{"message":"input/output error"}}' >&2; exec sleep 1000`,
		"keep failing: storage full": `echo 'Save(<data/1>) returned error, retrying after 1m2.5s: storage full' >&2; exec sleep 1000`,
		"incomplete: it has 0/1/0":   `echo '{"message_type":"summary","dirs_new":1,"snapshot_id":"1"}'`,
		"exit status 3":              `exit 3`,
		"signal: killed":             `kill -KILL $$`,
		"expires after 30 minutes":   `exit 11`,
	} {
		withScript(t, script).backupFails(want)
	}
}

func TestStalledProcessIsKilled(t *testing.T) {
	if _, err := os.Stat("/proc/self/io"); err != nil {
		t.Skip("the kernel has no I/O accounting")
	}
	f := withScript(t, `trap '' TERM; exec sleep 1000`)
	f.stall = 200 * time.Millisecond
	repo, err := f.repository(f.repo)
	f.must(err)
	f.fails(repo.run(t.Context(), command{}), "no progress")
}

func TestProcessDiesWithDaemon(t *testing.T) {
	if pidFile := os.Getenv("TEST_PID_FILE"); pidFile != "" {
		withScript(t, `echo $$ >`+pidFile+`; kill -KILL $PPID; exec sleep 100`).mustBackup()
	}
	f, pidFile := newFixture(t, ""), filepath.Join(t.TempDir(), "pid")
	daemon := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	daemon.Env = append(os.Environ(), "TEST_PID_FILE="+pidFile, "TMPDIR="+t.TempDir())
	f.fails(daemon.Run(), "killed")
	f.eventually(func() error {
		if f.sh(`readlink "/proc/$(cat "$1")/exe" || true`, pidFile) != "" {
			return errors.New("restic still runs")
		}
		return nil
	})
}

func TestEnvironment(t *testing.T) {
	t.Setenv("RESTIC_PASSWORD_COMMAND", "false")
	t.Setenv("https_proxy", "proxy")
	t.Setenv("SSL_CERT_FILE", "ca")
	f := withScript(t, `case "$*" in *hunter2*) exit 2; esac
		test "$RESTIC_PASSWORD,$RESTIC_PASSWORD_COMMAND,$HOME,$https_proxy,$SSL_CERT_FILE" = hunter2,,,proxy,ca && test "$(nice)" -ge 10`)
	f.sh(`mkdir -p "$1/tmp/leftover"`, f.dir)
	f.must(f.Check(t.Context(), f.repo, 0))
	f.sh(`rmdir "$1/tmp"`, f.dir)
}

func TestListOmitsIncompleteAndForeignSnapshots(t *testing.T) {
	f := withScript(t, `echo '[{"id":"foreign"}, {"id":"partial","tags":["contents=1/1/5"],"summary":{"dirs_new":1}},
		{"id":"whole","tags":["contents=0/1/0"],"summary":{"dirs_new":1}}]'`)
	if got, err := f.List(t.Context(), f.repo); err != nil || len(got) != 1 || got[0].GetId() != "whole" {
		t.Errorf("listed %v, %v", got, err)
	}
}

func TestListReportsUnreadableSnapshots(t *testing.T) {
	f := withScript(t, `rm "${2#--repo=}"/snapshots/*1; echo '[{"id":"whole","time":"2026-01-01T00:00:00Z","tags":["contents=0/0/0"]}]'`)
	f.sh(`cd "$REPO/snapshots"; touch $(printf '%064d ' 0 1)`) // the second is pruned during the listing
	if got, err := f.List(t.Context(), f.repo); err != nil || len(got) != 2 || !Unreadable(got[0]) || Unreadable(got[1]) {
		t.Errorf("listed %v, %v", got, err)
	}
}

func TestUnreadableRepositoryIsNotEmpty(t *testing.T) {
	for want, script := range map[string]string{
		"none of its backups": `echo []`, "incomplete": `echo [`,
		"timeout": `echo '{"message_type":"exit_error","code":1,"message":"timeout"}' >&2; exit 1`,
	} {
		f := withScript(t, script)
		f.sh(`touch "$REPO/snapshots/$(printf %064d 0)"`)
		_, err := f.List(t.Context(), f.repo)
		f.fails(err, want)
	}
	f, server := newFixture(t, ""), httptest.NewServer(nil)
	server.Close()
	f.repo.Spec, f.repo.S3Key = &clusterpb.BackupSpec{Destination: "s3://acme", S3Endpoint: server.URL}, []byte(testKey)
	_, err := f.List(t.Context(), f.repo)
	f.fails(err, "connection refused")
}

func TestStaleLocks(t *testing.T) {
	here, _ := os.Hostname()
	for l, want := range map[lock]bool{
		{time.Now(), "other", 1}:                 false,
		{time.Now().Add(-time.Hour), "other", 1}: true,
		{time.Now(), here, 1}:                    true,
		{time.Now(), here, 1 << 30}:              false, // another host has the same name
	} {
		if l.isStale([]string{"1"}) != want {
			t.Errorf("%v: want stale to be %t", l, want)
		}
	}
}

// TestOnlyOwnLockIsRemoved has one lock of a killed process of this node, and one of a host with the same name.
func TestOnlyOwnLockIsRemoved(t *testing.T) {
	f := newFixture(t, "")
	f.script(`REPO=${2#--repo=}; for last; do :; done; case "$*" in *" cat "*) exec cat "$REPO/locks/$last";; esac
		mkdir -p "$REPO/locks"; cd "$REPO/locks"; test -e other && exit 11
		lock() { printf '{"time":"%s","hostname":"%s","pid":%d}' "$(date -u +%FT%TZ)" "$(uname -n)" "$2" >"$1"; }
		lock own $$; lock other 1073741824; kill -KILL $$`)
	for _, want := range []string{"killed", "expires after 30 minutes"} {
		f.fails(f.write(t.Context(), f.repo, func(r *repository) error { return r.runLocking(t.Context(), command{args: []string{"prune"}}) }), want)
		f.Program = New(f.dir, f.locate) // the daemon restarts
	}
	if left := strings.TrimSpace(f.sh(`ls "$REPO/locks"`)); left != "other" {
		t.Errorf("the remaining locks are %q", left)
	}
}

func TestLocation(t *testing.T) {
	const options = " [--option=s3.region=%s --option=s3.bucket-lookup=%s]"
	for want, spec := range map[string]*clusterpb.BackupSpec{
		"/mnt/a b/c/db []": {Destination: "/mnt/a b/"},
		"s3:https://s3.eu.amazonaws.com/acme/p/c/db" + fmt.Sprintf(options, "eu", "dns"): {Destination: "s3://acme/p", S3Region: "eu"},
		"s3:http://s3.test/acme/c/db" + fmt.Sprintf(options, "us-east-1", "path"):        {Destination: "s3://acme", S3Endpoint: "http://s3.test/"},
		"s3:http://s3.test/acme/c/db" + fmt.Sprintf(options, "us-east-1", "dns"):         {Destination: "s3://acme", S3Endpoint: "http://s3.test", S3VirtualHosted: true},
	} {
		location, flags, err := Location(&nodepb.Repository{Spec: spec, Path: "c/db", Password: "p", S3Key: []byte(testKey)})
		if got := fmt.Sprint(location, " ", flags); err != nil || got != want {
			t.Errorf("got %s, %v, want %s", got, err, want)
		}
	}
	for _, bad := range [][3]string{{"/mnt", "../db", "p"}, {"/mnt", "", "p"}, {"/mnt", "db", ""}, {"rclone:x", "db", "p"}, {"s3://keyless", "db", "p"}} {
		if _, _, err := Location(&nodepb.Repository{Spec: &clusterpb.BackupSpec{Destination: bad[0]}, Path: bad[1], Password: bad[2]}); !errdefs.IsInvalidArgument(err) {
			t.Errorf("%q: got %v, want an invalid argument", bad, err)
		}
	}
}

func FuzzOutput(f *testing.F) {
	f.Add(`{"error":{"message":"a\nb"}}`)
	f.Add("x returned error, retrying after 2s: %2F, y ")
	f.Fuzz(func(t *testing.T, s string) {
		if err := new(diagnostics).read(strings.NewReader(s), time.Second); strings.Contains(fmt.Sprint(err), "\n") {
			t.Errorf("the error %q has several lines", err)
		}
		tags := strings.Split(strings.Join(tagsOf(&nodepb.RepositoryBackup{Series: s}, contents{}), ","), ",")
		if got := (snapshot{Tags: tags}).backup().GetSeries(); got != strings.ToValidUTF8(s, "") {
			t.Errorf("the tag for %q reads back as %q", s, got)
		}
	})
}
