package provision

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/cli/internal/provision/release"
	"github.com/muster/muster/internal/sshconn"
)

// localShell opens a shell through an ssh that runs its command on this host, as the current user.
func localShell(t *testing.T) *shell {
	t.Helper()
	dir := t.TempDir()
	for name, script := range map[string]string{"ssh": `for last; do :; done; exec sh -c "$last"`, "id": "echo 0"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	s, err := openShell(t.Context(), sshconn.Target{Host: "h"}, sshconn.User{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.conn.Close() })
	return s
}

func TestShellIgnoresTheAccountsLanguage(t *testing.T) {
	t.Setenv("LANGUAGE", "fr")
	if got, err := localShell(t).run(t.Context(), `echo "$LANGUAGE$LC_ALL"`); err != nil || got != "C" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestShellRunsScripts(t *testing.T) {
	s := localShell(t)
	const hostile = "a 'b' \"$(c)\"\n`d` \\"
	if got, err := s.run(t.Context(), `cat; printf %s "$1"`, hostile); err != nil || got != hostile {
		t.Errorf("got %q, %v, want the argument", got, err)
	}
	if _, err := s.run(t.Context(), "echo cause >&2; (exit 3); echo unreachable"); err == nil || err.Error() != "exit status 3: cause" {
		t.Errorf("a failed script returned %v", err)
	}
	// The marker follows an unterminated line, at each position near the end of the read buffer.
	for n := 4050; n < 4100; n += 7 {
		line := strings.Repeat("x", n)
		if got, err := s.run(t.Context(), `printf %s "$1"`, line); err != nil || got != line {
			t.Fatalf("a line of %d bytes arrived with %d: %v", n, len(got), err)
		}
	}
}

func TestCancellationEndsAScript(t *testing.T) {
	s := localShell(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := s.run(ctx, "while echo; do sleep 1; done"); err != context.Canceled { //nolint:errorlint // it must not be reported as a lost connection
		t.Errorf("got %v", err)
	}
}

func TestInterruptThatReachesSSHFirst(t *testing.T) {
	s := localShell(t)
	s.conn.Close()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer time.AfterFunc(time.Millisecond, cancel).Stop()
		if err := s.lostError(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v", err)
		}
	})
}

func TestUploadedContentIsNeverRun(t *testing.T) {
	for name, tt := range map[string]struct {
		path    string
		missing int64
	}{"unwritable file": {path: "missing/file"}, "short content": {path: "file", missing: 1}} {
		t.Run(name, func(t *testing.T) {
			s, dir := localShell(t), t.TempDir()
			content := strings.Repeat("touch "+dir+"/ran\n", 1000)
			err := s.appendFile(t.Context(), filepath.Join(dir, tt.path), strings.NewReader(content), int64(len(content))+tt.missing)
			s.conn.Close()
			if _, statErr := os.Stat(dir + "/ran"); err == nil || statErr == nil {
				t.Errorf("the upload returned %v, and the content ran: %t", err, statErr == nil)
			}
		})
	}
}

func TestFullDiskIsNotALostConnection(t *testing.T) {
	const size = 1 << 20 // more than a pipe buffers
	err := localShell(t).appendFile(t.Context(), "/dev/full", bytes.NewReader(make([]byte, size)), size)
	if err == nil || !strings.HasPrefix(err.Error(), "the host cannot write /dev/full") || !strings.Contains(err.Error(), "No space left on device") {
		t.Errorf("got %v", err)
	}
}

func TestUploadResumesOnlyAPrefix(t *testing.T) {
	s, dir := localShell(t), t.TempDir()
	content := bytes.Repeat([]byte("\x00\xffdata\n"), 20000)
	f := release.File{Path: filepath.Join(dir, "local"), Size: int64(len(content))}
	remote := filepath.Join(dir, "remote")
	for name, tt := range map[string]struct {
		before []byte
		offset int64
	}{
		"empty": {}, "prefix": {content[:999], 999}, "complete": {content, f.Size},
		"other content": {before: []byte("other")}, "longer": {before: append(bytes.Clone(content), 0)},
	} {
		if os.WriteFile(f.Path, content, 0o600) != nil || os.WriteFile(remote, tt.before, 0o600) != nil {
			t.Fatal("cannot write the files")
		}
		offset, err := resumeOffset(t.Context(), s, f, remote)
		if err != nil || offset != tt.offset {
			t.Fatalf("%s: offset %d, %v, want %d", name, offset, err, tt.offset)
		}
		err = s.appendFile(t.Context(), remote, io.NewSectionReader(bytes.NewReader(content), offset, f.Size), f.Size-offset)
		if got, _ := os.ReadFile(remote); err != nil || !bytes.Equal(got, content) {
			t.Errorf("%s: the remote file has %d of %d bytes: %v", name, len(got), f.Size, err)
		}
	}
}
