//go:build unix

package kube

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/textfile/textfiletest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/userkey"
)

const foreignConfig = `# Zoë's clusters
apiVersion: v1
kind: Config
current-context: work
clusters:
  - name: work
    cluster:
      server: https://work.example # behind the VPN
users:
  - name: work
    user:
      exec: {command: login, args: ["007"]}
contexts:
  - name: work
    context: {cluster: work, user: work}
future: true
`

var aliceLogin = login{
	cluster: cluster{name: "muster-1", Server: "https://m1.example", CA: "Q0E="},
	user:    "alice", namespace: "no", token: userkey.NewToken(),
}

func mergeInto(path string, l login) error {
	return editFile(path, func(k *kubeconfig) ([]byte, error) { return k.merge(l) })
}

func mustMerge(t *testing.T, path string, l login) string {
	t.Helper()
	if err := mergeInto(path, l); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func fileWith(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "config")
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestMergeChangesOnlyItsOwnEntries(t *testing.T) {
	want := strings.NewReplacer(
		"current-context: work", "current-context: alice@muster-1",
		"users:", "  - name: muster-1\n    cluster:\n      server: https://m1.example\n      certificate-authority-data: Q0E=\nusers:",
		"contexts:", "  - name: alice@muster-1\n    user:\n      token: "+aliceLogin.token.Secret()+"\ncontexts:",
		"future:", "  - name: alice@muster-1\n    context:\n      cluster: muster-1\n      namespace: \"no\"\n      user: alice@muster-1\nfuture:",
	).Replace(foreignConfig)
	textfiletest.Each(t, foreignConfig, func(t *testing.T, path string) {
		t.Helper()
		mustMerge(t, path, login{cluster: cluster{name: "muster-1", ServerName: "outdated"}, user: "alice"})
		for range 2 {
			if got := mustMerge(t, path, aliceLogin); got != want {
				t.Fatalf("got\n%s\nwant\n%s", got, want)
			}
		}
	})
}

func TestMergeIntoEmptyConfigs(t *testing.T) {
	paths := []string{filepath.Join(t.TempDir(), ".kube", "config")}
	for _, text := range []string{
		"", "---\n", "{}", "clusters: null\nusers: []\ncontexts:\ncurrent-context: \"\"\npreferences: {}\n---\n",
		"{\n\t\"kind\": \"Config\",\n\t\"users\": []\n}",
	} {
		paths = append(paths, fileWith(t, text))
	}
	for _, path := range paths {
		text := mustMerge(t, path, aliceLogin)
		k, err := readConfig(path)
		if err != nil {
			t.Fatal(err)
		}
		if token, _ := k.token(k.stored.Current); token != aliceLogin.token || len(k.stored.Clusters) != 1 || len(k.stored.Contexts) != 1 {
			t.Errorf("an entry is missing:\n%s", text)
		}
	}
}

func TestMergeKeepsAConfigThatIsCommentedOut(t *testing.T) {
	const comments = "# users:\n# - name: work\n"
	if got := mustMerge(t, fileWith(t, comments), aliceLogin); !strings.HasPrefix(got, comments) {
		t.Errorf("the comments are lost:\n%s", got)
	}
}

func TestMergeLeavesABadFileUnchanged(t *testing.T) {
	for text, want := range map[string]string{
		"clusters: [":               "line 1",
		"users:\n\t- name: a":       "line 2: invalid YAML: the line is indented with a tab",
		"export A=b":                "not a mapping",
		"kind: Pod":                 `kind is "Pod"`,
		"services: {}":              `not "Config"`,
		"apiVersion: v2":            `apiVersion is "v2"`,
		"users: alice":              "line 1: a value has the wrong type",
		"users: [null]":             "empty items",
		"users: []\nusers: []":      "already defined",
		"users: []\n---\nusers: []": "second YAML document",
		"users: [] # caf\xe9":       "UTF-8",
		"<<: {users: [{name: a}]}":  "alias",
		"current-context: &a b\nusers: [{name: *a}]": "refers to a value",
	} {
		path := fileWith(t, text)
		if err := mergeInto(path, aliceLogin); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
		after, _ := os.ReadFile(path)
		if files, _ := os.ReadDir(filepath.Dir(path)); string(after) != text || len(files) != 1 {
			t.Errorf("%q became %q, among the files %v", text, after, files)
		}
	}
}

func TestMergeRejectsLockedAndSpecialFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := errors.Join(os.WriteFile("busy.lock", nil, 0o600), syscall.Mkfifo("pipe", 0o600), os.Symlink("loop", "loop")); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{"busy": "remove busy.lock", "pipe": "not a regular file", "loop": "too many"} {
		if err := mergeInto(path, aliceLogin); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", path, err, want)
		}
	}
	if files, _ := os.ReadDir("."); len(files) != 3 {
		t.Errorf("the files are now %v", files)
	}
}

func TestMergeWritesAPrivateFileThroughALink(t *testing.T) {
	for _, target := range []string{"config", "missing"} {
		dir := filepath.Dir(fileWith(t, foreignConfig))
		link := filepath.Join(dir, "link")
		if err := os.Symlink(target, link); err != nil {
			t.Fatal(err)
		}
		mustMerge(t, link, aliceLogin)
		if got, err := os.Readlink(link); got != target {
			t.Errorf("the link to %s was replaced: %v", target, err)
		}
		if info, _ := os.Stat(link); info.Mode() != 0o600 {
			t.Errorf("%s has the mode %s", target, info.Mode())
		}
	}
}

func TestMergeKeepsTheOwner(t *testing.T) {
	path := fileWith(t, foreignConfig)
	want := 1234
	if os.Chown(path, want, -1) != nil { // only root can give a file away
		want = os.Geteuid()
	}
	mustMerge(t, path, aliceLogin)
	info, _ := os.Stat(path)
	if got := int(info.Sys().(*syscall.Stat_t).Uid); got != want {
		t.Errorf("the owner is %d, want %d", got, want)
	}
}

func TestConfigPath(t *testing.T) {
	t.Chdir(filepath.Dir(fileWith(t, "")))
	for _, tt := range []struct{ list, home, want string }{
		{"", "/home/a", "/home/a/.kube/config"},
		{":a:b", "/home/a", "a"},
		{"a:config:./config", "", "config"},
		{"", "", ""},
	} {
		got, err := configPath(func(name string) string { return map[string]string{"KUBECONFIG": tt.list, "HOME": tt.home}[name] })
		if got != tt.want || (err != nil) != (tt.want == "") {
			t.Errorf("%+v: got %q, %v", tt, got, err)
		}
	}
}

func TestTokenIsFreshForHalfItsLifetime(t *testing.T) {
	start := time.Unix(1e9, 0)
	c := &clusterpb.Credential{CreatedAt: timestamppb.New(start), ExpiresAt: timestamppb.New(start.Add(time.Hour))}
	for age, want := range map[time.Duration]bool{29 * time.Minute: true, 30 * time.Minute: false} {
		if got := isFresh(c, start.Add(age)); got != want {
			t.Errorf("after %s: got %t", age, got)
		}
	}
	if isFresh(nil, start) {
		t.Error("a revoked token is fresh")
	}
}
