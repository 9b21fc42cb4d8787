package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/internal/textfile"
)

func TestCheck(t *testing.T) {
	const pod = "apiVersion: v1\r\nkind: Pod\r\nmetadata: {name: web}\r\nspec: {containers: [{name: a, image: b}], FIELD}\r\n"
	var windows []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + strings.Replace(pod, "FIELD", "priorityClassName: high", 1))) {
		windows = append(windows, byte(unit), byte(unit>>8))
	}
	t.Chdir(t.TempDir())
	for name, content := range map[string]string{
		"m/a.yaml": string(windows), "m/README.md": "text", "m/sub/b.yml": strings.Replace(pod, "FIELD", "runtimeClassName: kata", 1), "empty/c.yaml": "# nothing",
	} {
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	const warned = "m/a.yaml:1: Pod/web: accepted with warnings\n  warning: spec.priorityClassName: ignored: all pods have the same priority\n"
	for _, tt := range []struct {
		args   string
		status int
		want   string
	}{
		{"-f m", 0, warned + "1 accepted (1 with warnings), 0 rejected\n"},
		{"-R -f m", 1, warned + "m/sub/b.yml:1: Pod/web: rejected\n  error: spec.runtimeClassName: Forbidden: not supported: "},
		{"-f - -n shop", 0, "-:1: Pod/web: ok\n"},
		{"-f m/a.yaml", 0, warned},
		{"-f m empty", 2, "muster: specify each file or directory with -f"},
		{"-f empty", 2, "muster: no objects found"},
		{"-f missing", 2, "muster: open missing: no such file"},
		{"m", 2, "muster: specify each file or directory with -f"},
		{"-f m -n A", 2, `muster: namespace "A"`},
		{"--help", 0, "Check Kubernetes manifests without a cluster"},
	} {
		var out strings.Builder
		status := runCheck(strings.Fields("check "+tt.args), strings.NewReader(strings.Replace(pod, "FIELD", "", 1)), &out, &out)
		if status != tt.status || !strings.HasPrefix(out.String(), tt.want) {
			t.Errorf("%s: status %d and\n%s\nwant %d and\n%s", tt.args, status, &out, tt.status, tt.want)
		}
	}
}

func TestDirectoryIncludesSymbolicLinks(t *testing.T) {
	t.Chdir(t.TempDir())
	kubetest.Must(t, errors.Join(os.Symlink("target", "link.yaml"), os.Mkdir("directory.yaml", 0o755)))
	files, err := manifestFiles([]string{"."}, true)
	kubetest.Must(t, err)
	kubetest.Equal(t, "files", fmt.Sprint(files), "[link.yaml]")
}

func TestStandardInputIsLimited(t *testing.T) {
	_, err := readManifest("-", bytes.NewReader(make([]byte, textfile.MaxSize+1)))
	kubetest.Equal(t, "rejected", err != nil, true)
}
