package apparmor

import (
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
		k := kernel{sysfs(t, "module/apparmor/parameters/enabled", tt.enabled), func() bool { return tt.parser }, func(string) error { return tt.load }}
		got, err := k.loadDefault()
		if got != tt.want || (err != nil) != (tt.wantErr != "") || err != nil && !strings.Contains(err.Error(), tt.wantErr) {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

func TestEnsure(t *testing.T) {
	loaded := ""
	k := kernel{
		sys:  sysfs(t, "kernel/security/apparmor/profiles", "web-server (enforce)\n/usr/bin/man (complain)\n"),
		load: func(name string) error { loaded += name; return nil },
	}
	for name, ok := range map[string]bool{"": true, Default: true, "web-server": true, "/usr/bin/man": true, "web": false, "server": false} {
		if err := k.ensure(name); (err == nil) != ok || !ok && (!errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), "profile "+name)) {
			t.Errorf("%q: %v", name, err)
		}
	}
	if loaded != Default {
		t.Errorf("loaded %q, want only the default profile", loaded)
	}
}
