package provision

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRuncVersions(t *testing.T) {
	for version, usable := range map[string]bool{"1.1.5+ds1": true, "1.3.3-0ubuntu1~24.04.3": true, "2.0.0": true, "1.0.0~rc93+ds1": false, "": false} {
		if err := checkRuncVersion(version); (err == nil) != usable {
			t.Errorf("%q: %v", version, err)
		}
	}
}

func TestBundledRuncComesFirst(t *testing.T) {
	lib := t.TempDir()
	if err := os.WriteFile(filepath.Join(lib, "runc"), []byte("#!/bin/sh\necho runc version 9.8.7; echo spec: 1.3.0\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	if got, err := localShell(t).run(t.Context(), findRuncScript, lib); got != "9.8.7" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestInstallationOfRunc(t *testing.T) {
	for _, c := range []struct{ program, script, want string }{
		{"apt-get", `[ "$2" = install ]`, ""},
		{"apt-get", `echo "E: Could not get lock for $2"; exit 100`, "Could not get lock for update"},
		{"dnf", `[ "$4" = runc ]`, ""},
		{"dnf", `echo "No match for argument: runc"; exit 1`, "No match"},
		{"pacman", "", "neither apt-get nor dnf"},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, c.program), []byte("#!/bin/sh\n"+c.script), 0o755); err != nil {
			t.Fatal(err)
		}
		_, err := localShell(t).run(t.Context(), "PATH=$1\n"+installRuncScript, dir)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.script, err, c.want)
		}
	}
}
