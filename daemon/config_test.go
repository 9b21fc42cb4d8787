package daemon

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	gocmp "github.com/google/go-cmp/cmp"
	"github.com/spf13/pflag"

	"github.com/muster/muster/internal/host/cgroup"
	"github.com/muster/muster/internal/textfile/textfiletest"
)

// parse reads args, env and a file as the daemon does.
func parse(t *testing.T, args []string, env map[string]string, file string) (*Config, error) {
	t.Helper()
	c, fs := &Config{}, pflag.NewFlagSet("daemon", pflag.ContinueOnError)
	c.AddFlags(fs)
	AddFileFlag(fs)
	if file != "" {
		args = append([]string{"--config", write(t, file)}, args...)
	}
	if err := fs.Parse(args); err != nil {
		return nil, err
	}
	if err := Fill(fs, func(k string) string { return env[k] }); err != nil {
		return nil, err
	}
	return c, c.Complete()
}

// write creates a configuration file and returns its path.
func write(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "daemon.yaml")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestPrecedence(t *testing.T) {
	file := "name: from-file\nlog-level: warn\ngossip-port: 8000\nlabel: [a=1, b=2]\n"
	c, err := parse(t, []string{"--name", "from-flag"}, map[string]string{"MUSTER_LOG_LEVEL": "debug", "MUSTER_NAME": "from-env"}, file)
	if err != nil {
		t.Fatal(err)
	}
	got := []any{c.Name, c.LogLevel, c.GossipPort, c.Labels, c.CgroupParent}
	want := []any{"from-flag", "debug", uint16(8000), []string{"a=1", "b=2"}, string(cgroup.Default())}
	if d := gocmp.Diff(want, got); d != "" {
		t.Error(d)
	}
}

func TestConfigFileInEveryForm(t *testing.T) {
	for name, file := range textfiletest.Forms("name: a\nlabel:\n  - b=c\n") {
		if c, err := parse(t, nil, nil, file); err != nil || c.Name != "a" || strings.Join(c.Labels, " ") != "b=c" {
			t.Errorf("%s: got %+v, %v", name, c, err)
		}
	}
	if _, err := parse(t, nil, nil, "name: a\n# caf\xe9\n"); err == nil || !strings.Contains(err.Error(), "daemon.yaml:2: must be text in UTF-8") {
		t.Errorf("Latin-1: got %v", err)
	}
}

func TestBadConfig(t *testing.T) {
	tests := map[string]struct {
		args []string
		env  map[string]string
		file string
		want string
	}{
		"level":                   {[]string{"--log-level", "loud"}, nil, "", `--log-level "loud": use debug, info, warn or error`},
		"format":                  {[]string{"--log-format", "xml"}, nil, "", `--log-format "xml"`},
		"name":                    {[]string{"--name", "a b"}, nil, "", `name "a b"`},
		"label":                   {[]string{"--label", "zone"}, nil, "", `--label "zone"`},
		"cgroup":                  {[]string{"--cgroup-parent", "muster"}, nil, "", `--cgroup-parent "muster"`},
		"run dir too long":        {[]string{"--run-dir", "/" + strings.Repeat("x", 100)}, nil, "", "too long by"},
		"env":                     {nil, map[string]string{"MUSTER_GOSSIP_PORT": "x"}, "", `environment MUSTER_GOSSIP_PORT: gossip-port "x"`},
		"file value":              {nil, nil, "gossip-port: high", `gossip-port "high"`},
		"no raft timeouts":        {nil, nil, "raft-multiplier: 0", "1 to 10"},
		"long raft timeouts":      {nil, nil, "raft-multiplier: 11", "1 to 10"},
		"file key":                {nil, nil, "gosip-port: 1", `unknown setting "gosip-port"`},
		"file syntax":             {nil, nil, "a: [", "configuration file"},
		"no log files":            {[]string{"--task-log-max-files", "0"}, nil, "", "--task-log-max-files 0: use 1 to 1000"},
		"too many log files":      {[]string{"--task-log-max-files", "18446744073709551615"}, nil, "", "--task-log-max-files 18446744073709551615: use"},
		"tiny log files":          {[]string{"--task-log-max-size", "65535"}, nil, "", "--task-log-max-size 65535: use 65536 to"},
		"log file size overflows": {[]string{"--task-log-max-size", "18446744073709551615"}, nil, "", "must be a size in bytes"},
		"no state dir":            {[]string{"--state-dir", ""}, nil, "", "--state-dir is empty"},
		"no run dir":              {nil, nil, "run-dir: ''", "--run-dir is empty"},
		"no gossip port":          {[]string{"--gossip-port", "0"}, nil, "", "--gossip-port 0: use 1 to 65535"},
		"duplicate resource":      {[]string{"--node-generic-resource", "gpu=1", "--node-generic-resource", "gpu=2"}, nil, "", "gpu is already defined"},
		"empty label name":        {[]string{"--label", "=x"}, nil, "", `--label "=x"`},
		"nested":                  {nil, nil, "label: {zone: a}", `"label": use a value or a list`},
		"list of lists":           {nil, nil, "label: [[a=1]]", `"label": use a value or a list`},
		"null in list":            {nil, nil, "label: [~]", `"label": use a value or a list`},
		"recursive list":          {nil, nil, "label: &l [*l]", `"label": use a value or a list`},
		"duplicate key":           {nil, nil, "name: a\nname: b", "already defined"},
		"config key in file":      {nil, nil, "config: /x", `unknown setting "config"`},
		"help key in file":        {nil, nil, "help: true", `unknown setting "help"`},
		"not a mapping":           {nil, nil, "- name", "configuration file"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if _, err := parse(t, tt.args, tt.env, tt.file); err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("error %v, want one with %s", err, tt.want)
			}
		})
	}
}

func TestMissingFileFailsOnlyIfSpecified(t *testing.T) {
	none := filepath.Join(t.TempDir(), "none.yaml")
	for _, tt := range []struct {
		def    string // the default file
		args   []string
		env    string
		failed bool
	}{
		{none, nil, "", false},
		{none, []string{"--config", none}, "", true},
		{none, nil, none, true},
	} {
		fs := pflag.NewFlagSet("daemon", pflag.ContinueOnError)
		(&Config{}).AddFlags(fs)
		fs.String(fileFlag, tt.def, "")
		if err := fs.Parse(tt.args); err != nil {
			t.Fatal(err)
		}
		err := Fill(fs, func(k string) string { return map[string]string{"MUSTER_CONFIG": tt.env}[k] })
		if (err != nil) != tt.failed {
			t.Errorf("%v with MUSTER_CONFIG=%s: %v", tt.args, tt.env, err)
		}
	}
}

// Every option can be set in the environment, including the path of the configuration file.
func TestConfigFlagOverridesEnvironment(t *testing.T) {
	other := write(t, "name: other\n")
	c, err := parse(t, nil, map[string]string{"MUSTER_CONFIG": other}, "")
	if err != nil || c.Name != "other" {
		t.Errorf("config file from the environment: name %q, %v", c.Name, err)
	}
	c, err = parse(t, nil, map[string]string{"MUSTER_CONFIG": other}, "name: one\n")
	if err != nil || c.Name != "one" {
		t.Errorf("config file from both flag and environment: name %q, %v, want the flag's file", c.Name, err)
	}
}

// Values in the file are parsed like flag values: the literal text counts, not its YAML
// interpretation.
func TestConfigFileValues(t *testing.T) {
	tests := map[string]struct {
		file string
		want Config // differences from the default
	}{
		"text":                   {"name: web-1", Config{Name: "web-1"}},
		"in quotes":              {`name: "web-1"`, Config{Name: "web-1"}},
		"name of digits":         {"name: 0100", Config{Name: "0100"}},
		"name like a hex number": {"name: 0x10", Config{Name: "0x10"}},
		"name like a float":      {"name: 1.10", Config{Name: "1.10"}},
		"name like a date":       {"name: 2026-01-02", Config{Name: "2026-01-02"}},
		"name like a boolean":    {"name: true", Config{Name: "true"}},
		"a number":               {"name: n\ntask-log-max-size: 70000", Config{Name: "n", LogMaxSize: 70000}},
		"an amount with a unit":  {"name: n\ntask-log-max-size: 64KiB", Config{Name: "n", LogMaxSize: 64 << 10}},
		"one label":              {"name: n\nlabel: a=1", Config{Name: "n", Labels: []string{"a=1"}}},
		"several labels":         {"name: n\nlabel:\n- a=1\n- b=2", Config{Name: "n", Labels: []string{"a=1", "b=2"}}},
		"YAML alias":             {"name: &n n\ncontainerd: *n", Config{Name: "n", Containerd: "n"}},
		"left empty":             {"name: n\ncontainerd:\nlabel: []", Config{Name: "n"}},
		"trailing comment":       {"name: n # this one", Config{Name: "n"}},
		"path is cleaned":        {"name: n\nstate-dir: /a/../b", Config{Name: "n", StateDir: "/b"}},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			want, err := parse(t, []string{"--name", tt.want.Name}, nil, "")
			if err != nil {
				t.Fatal(err)
			}
			want.Containerd, want.Labels = tt.want.Containerd, tt.want.Labels
			want.StateDir, want.LogMaxSize = cmp.Or(tt.want.StateDir, want.StateDir), cmp.Or(tt.want.LogMaxSize, want.LogMaxSize)
			got, err := parse(t, nil, nil, tt.file)
			if err != nil {
				t.Fatal(err)
			}
			if d := gocmp.Diff(want, got); d != "" {
				t.Errorf("config (-want +got):\n%s", d)
			}
		})
	}
}

// Each flag has an equivalent environment variable and file setting.
func TestEveryFlagHasEnvVarAndFileSetting(t *testing.T) {
	value := map[string]string{
		"state-dir": "/s", "run-dir": "/r", "name": "n", "containerd": "/c", "bin-dir": "/b", "cgroup-parent": "/g", "registry-dir": "/h",
		"metrics-addr": ":1", "metrics-token-file": "/t", "metrics-client-ca": "/a",
		"dashboard-addr": ":1", "dashboard-cert": "/c", "dashboard-key": "/k",
		"docker-socket": "/d", "docker-addr": ":1", "docker-cert": "/c", "docker-key": "/k", "docker-client-ca": "/a",
		"gossip-port": "1", "log-level": "warn", "log-format": "json", "task-log-max-size": "70000", "task-log-max-files": "7", "label": "a=1",
		"node-generic-resource": "gpu=1", "cdi-spec-dir": "/d", "plugin-dir": "/p", "audit-max-size": "1g", "build-cache-max-size": "1g",
		"default-address-pool": "base=10.9.0.0/16,size=24", "registry-stall-timeout": "1m", "kube-addr": ":1", "route-access-log": "false",
		"disk-reserve": "0", "memory-reserve": "0", "raft-multiplier": "5", "oci-runtime": "crun", "group": "docker", "mtu": "1380",
	}
	fs := pflag.NewFlagSet("daemon", pflag.ContinueOnError)
	(&Config{}).AddFlags(fs)
	fs.VisitAll(func(f *pflag.Flag) {
		v, ok := value[f.Name]
		if !ok {
			t.Fatalf("--%s is not covered by this test", f.Name)
		}
		flag, err := parse(t, []string{"--" + f.Name + "=" + v}, nil, "")
		if err != nil {
			t.Fatal(err)
		}
		if untouched, err := parse(t, nil, nil, ""); err != nil || gocmp.Equal(flag, untouched) {
			t.Errorf("--%s %s changes nothing, %v", f.Name, v, err)
		}
		env, err := parse(t, nil, map[string]string{EnvName(f.Name): v}, "")
		if d := gocmp.Diff(flag, env); d != "" || err != nil {
			t.Errorf("%s: %v (-flag +environment):\n%s", EnvName(f.Name), err, d)
		}
		set, err := parse(t, nil, nil, f.Name+": "+v)
		if d := gocmp.Diff(flag, set); d != "" || err != nil {
			t.Errorf("%s: %v (-flag +file):\n%s", f.Name, err, d)
		}
	})
}

func TestLabelsAreSplitAtTheFirstEqualsSign(t *testing.T) {
	c := Config{Labels: []string{"zone=a", "expr=x=y", "empty="}}
	want := map[string]string{"zone": "a", "expr": "x=y", "empty": ""}
	if d := gocmp.Diff(want, c.labels()); d != "" {
		t.Errorf("labels (-want +got):\n%s", d)
	}
}

func TestLockDir(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "state")
	f, err := lockDir("state", dir, 0o700)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := lockDir("state", dir, 0o700); err == nil || !strings.Contains(err.Error(), "in use by another daemon (process") {
		t.Errorf("a second daemon got: %v", err)
	}
	// A killed daemon holds the lock until its process has exited.
	time.AfterFunc(100*time.Millisecond, func() { _ = f.Close() })
	again, err := lockDir("state", dir, 0o700)
	if err != nil {
		t.Fatalf("lock after the first was released: %v", err)
	}
	_ = again.Close()
}

func TestConfigFileErrorsNameTheLineAndTheCause(t *testing.T) {
	const mapping = `write each setting as "NAME: VALUE"`
	for file, want := range map[string]string{
		"name=a\n":                         ":1: " + mapping,
		"# note\nname=a\nlabel: b=c\n":     ":2: " + mapping,
		"label: b=c\n--name a\ngroup: g\n": ":2: " + mapping,
		"label: b=c\nname a\n":             ":2: " + mapping,
		"label: b=c\nname:a\n":             ":2: " + mapping,
		"\n- name\n":                       ":2: " + mapping,
		"name: a\n\nname: b\n":             `:3: "name" is already defined on line 1`,
		"label:\n\t- a=b\n":                ":2: invalid YAML: the line is indented with a tab",
		"\tname: a\n":                      ":1: invalid YAML: the line is indented with a tab",
		"group: g\nname:\u00a0a\n":         ":2: invalid YAML: the line has a no-break space",
		"group: g\n\u200bname: a\n":        ":2: invalid YAML: the line has an invisible character (U+200B)",
		"name: a\nlabel: b: c\n":           ":2: invalid YAML: mapping values are not allowed",
		"name: a\ngosip-port: 1\n":         `:2: unknown setting "gosip-port"`,
		"name: a\ngossip-port: high\n":     `:2: gossip-port "high"`,
		"name: a\nlabel:\n  zone: a\n":     `:2: "label": use a value or a list`,
	} {
		if _, err := parse(t, nil, nil, file); !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), "daemon.yaml"+want) {
			t.Errorf("%q: got %v, want %s", file, err, want)
		}
	}
}
