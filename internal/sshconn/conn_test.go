package sshconn

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// fakeSSH replaces ssh with a script, and returns the script's directory.
func fakeSSH(t *testing.T, script string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "ssh"), []byte("#!/bin/sh\n"+script), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	t.Setenv("XDG_RUNTIME_DIR", "") // the script does not support "ssh -G"
	return dir
}

func TestDebugLogIsNotAPrompt(t *testing.T) {
	fakeSSH(t, `echo "debug1: Sending command: $*" >&2; sleep 0.2; printf '\0'`)
	conn, err := Dial(t.Context(), Target{Host: "h", Sudo: true}, User{})
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}

func TestErrorOmitsTheDebugLog(t *testing.T) {
	fakeSSH(t, `printf 'debug1: a\r\nPermission denied\r\ndebug2: b\r\n' >&2; exit 255`)
	if _, err := Dial(t.Context(), Target{Host: "h"}, User{}); err == nil || err.Error() != "ssh exited: exit status 255: Permission denied" {
		t.Errorf("got %v", err)
	}
}

func TestLoginInstructionsAreShown(t *testing.T) {
	const instruction = "To authenticate, visit: https://login.example/a"
	dir := fakeSSH(t, `echo '`+instruction+`' >&2; until [ -e "${0%/*}/confirmed" ]; do sleep 0.05; done; printf '\0'`)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	conn, err := Start(ctx, Target{Host: "h"}, User{Show: func(line string) {
		if line != "h: "+instruction || os.WriteFile(filepath.Join(dir, "confirmed"), nil, 0o600) != nil {
			cancel()
		}
	}}, "true")
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}
