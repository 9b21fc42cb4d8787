package apparmor

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
)

// sysfs returns a directory with one file.
func sysfs(t *testing.T, name, content string) string {
	t.Helper()
	dir := t.TempDir()
	name = filepath.Join(dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(content), 0o644)); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestLoadDefault(t *testing.T) {
	for name, tt := range map[string]struct {
		enabled       string
		parser        bool
		load          error
		want, wantErr string
	}{
		"loaded":       {"Y\n", true, nil, Default, ""},
		"disabled":     {"N\n", true, nil, "", ""},
		"no parser":    {"Y\n", false, nil, "", "apparmor_parser is not installed"},
		"parser fails": {"Y\n", true, errors.New("permission denied"), "", "permission denied"},
	} {
		k := kernel{sysfs(t, "module/apparmor/parameters/enabled", tt.enabled), "", func() bool { return tt.parser }, func(context.Context) error { return tt.load }}
		got, err := k.loadDefault(t.Context())
		if got != tt.want || (err != nil) != (tt.wantErr != "") || err != nil && !strings.Contains(err.Error(), tt.wantErr) {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

func TestEnsure(t *testing.T) {
	loaded := ""
	k := kernel{
		sys:  sysfs(t, "kernel/security/apparmor/profiles", "web-server (enforce)\n/usr/bin/man (complain)\n"),
		load: func(context.Context) error { loaded += Default; return nil },
	}
	for name, ok := range map[string]bool{"": true, Default: true, "web-server": true, "/usr/bin/man": true, "web": false, "server": false} {
		if err := k.ensure(t.Context(), name); (err == nil) != ok || !ok && (!errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), "profile "+name)) {
			t.Errorf("%q: %v", name, err)
		}
	}
	if loaded != Default {
		t.Errorf("loaded %q, want only the default profile", loaded)
	}
}

// The profile of an earlier version is replaced at startup. It stays in use if the parser fails.
func TestLoadedProfileIsReplaced(t *testing.T) {
	k := hostKernel()
	k.canLoad = func() bool { return true }
	k.sys = sysfs(t, "module/apparmor/parameters/enabled", "Y")
	parser := filepath.Join(k.sys, "apparmor_parser")
	errList := os.CopyFS(k.sys, os.DirFS(sysfs(t, "kernel/security/apparmor/profiles", Default+" (enforce)\n")))
	errParser := os.WriteFile(parser, []byte("#!/bin/sh\necho \"$@\"; /bin/cat; exit 1"), 0o755)
	if err := errors.Join(errList, errParser); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", k.sys)
	name, err := k.loadDefault(t.Context())
	if name != Default || err == nil {
		t.Fatalf("got %q, %v", name, err)
	}
	for _, want := range []string{"--replace", "deny network alg,", "{**//&,}muster-default"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("the parser did not receive %q: %v", want, err)
		}
	}
	if err := k.ensure(t.Context(), Default); err != nil {
		t.Errorf("a container's start ran the parser: %v", err)
	}
}

func TestManageable(t *testing.T) {
	for _, tt := range []struct {
		file, container, marker string
		want                    bool
	}{
		{"sys/kernel/security/apparmor/profiles", "", "run/systemd/system", true},
		{"sys/kernel/security/apparmor/profiles", "lxc", "run", false},
		{"sys/kernel/security/apparmor/profiles", "", "run/systemd/container", false},
		{"sys/module/apparmor/parameters/enabled", "", "run", false},
	} {
		t.Setenv("container", tt.container)
		root := sysfs(t, tt.file, "")
		if err := os.MkdirAll(filepath.Join(root, tt.marker), 0o755); err != nil {
			t.Fatal(err)
		}
		if got := manageable(root); got != tt.want {
			t.Errorf("%+v: got %t", tt, got)
		}
	}
}

func TestRuncWrapper(t *testing.T) {
	for _, tt := range []struct {
		restricted, profile string
		wraps               bool
	}{{"1\n", Default, true}, {"1\n", "custom", true}, {"1\n", "", false}, {"0\n", Default, false}} {
		dir := sysfs(t, "sys/kernel/apparmor_restrict_unprivileged_unconfined", tt.restricted)
		k := kernel{sys: dir, proc: dir, canLoad: func() bool { return true }}
		if err := os.WriteFile(filepath.Join(dir, "apparmor_parser"), []byte("#!/bin/sh\n/bin/cat >$0.input"), 0o755); err != nil {
			t.Fatal(err)
		}
		t.Setenv("PATH", dir)
		path, err := k.runcWrapper(t.Context(), dir, tt.profile)
		loaded, _ := os.ReadFile(filepath.Join(dir, "apparmor_parser.input"))
		if err != nil || (path != "") != tt.wraps || strings.Contains(string(loaded), "muster-runc flags=(unconfined)") != tt.wraps {
			t.Errorf("%+v: got %q, %v, and loaded %q", tt, path, err, loaded)
		}
	}
}
