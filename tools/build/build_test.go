package main

import (
	"debug/elf"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/internal/programs"
)

func write(t *testing.T, path, content string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestArchitectures(t *testing.T) {
	for args, want := range map[string]string{"": "amd64 arm64", "--arch aarch64": "arm64", "--arch=arm64,x86_64,amd64": "arm64 amd64", "--arch none": ""} {
		if opts, err := parseOptions(strings.Fields(args), io.Discard); err != nil || strings.Join(opts.arches, " ") != want {
			t.Errorf("%s: got %q, %v", args, opts.arches, err)
		}
	}
}

func TestUsageErrors(t *testing.T) {
	for args, want := range map[string]string{
		"--arch riscv64": "use amd64, arm64", "--arch=": "use amd64, arm64", "arm64": "only flags",
		"--version v1;x": "MAJOR.MINOR.PATCH", "--runc-url /tmp": "https://",
	} {
		var out strings.Builder
		if status := run(t.Context(), strings.Fields(args), &out); status != exitUsage || !strings.Contains(out.String(), want) {
			t.Errorf("%s: status %d: %s", args, status, &out)
		}
	}
}

func TestPrerequisitesAreReportedBeforeCompiling(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	write(t, file, "")
	for want, prepare := range map[string]func(*testing.T) (prefix string){
		"go is not on PATH":                      func(t *testing.T) string { t.Helper(); t.Setenv("PATH", ""); return t.TempDir() },
		"complete clone":                         func(t *testing.T) string { t.Helper(); t.Chdir(t.TempDir()); return t.TempDir() },
		"choose another directory with --prefix": func(*testing.T) string { return file },
		"so nothing was compiled": func(t *testing.T) string {
			t.Helper()
			t.Setenv("GOMODCACHE", t.TempDir())
			t.Setenv("GOPROXY", "off")
			return t.TempDir()
		},
	} {
		t.Run(want, func(t *testing.T) {
			var out strings.Builder
			status := run(t.Context(), []string{"--runc-url", none, "--version", "1.0.0", "--prefix", prepare(t)}, &out)
			if status != 1 || !strings.Contains(out.String(), want) || strings.Contains(out.String(), "Compiling ") {
				t.Errorf("status %d: %s", status, &out)
			}
		})
	}
}

func TestPlanForWindows(t *testing.T) {
	var got []string
	for _, each := range plan(platform{"windows", "amd64"}, []string{"arm64"}) {
		got = append(got, each.platform.String()+" "+each.path)
	}
	for _, want := range []string{"windows/amd64 bin/muster.exe", "windows/amd64 lib/muster/muster-compose.exe", "linux/arm64 lib/muster/linux-arm64/muster"} {
		if !slices.Contains(got, want) {
			t.Errorf("%q is not in %q", want, got)
		}
	}
}

const embeddingProgram = `package main

import _ "embed"

//go:embed script.sh
var script string

//go:embed data.bin
var data string

var version string

func main() { print(version, " ", script, data) }
`

// TestBuildFromACRLFCheckout builds twice. The second build omits the servers, so their outdated programs must go.
func TestBuildFromACRLFCheckout(t *testing.T) {
	needs.Bulk(t)
	root, prefix := t.TempDir(), filepath.Join(t.TempDir(), "My Programs")
	write(t, root+"/go.mod", "module example.org/m\r\n\r\ngo 1.26\r\n")
	write(t, root+"/main.go", embeddingProgram)
	write(t, root+"/script.sh", "set -e\r\ntrue\r\n")
	write(t, root+"/data.bin", "\x00\r\n")
	here, program := thisComputer(), programs.Program{Name: programs.Muster, Module: ".", Package: ".", VersionVariable: "main.version"}
	client, server := target{program, here, "bin/muster"}, target{program, here, programs.ServerDir(here.arch) + "/muster"}
	build := func(version string, arches []string, targets ...target) {
		t.Helper()
		b := &builder{options: options{prefix: prefix, version: version, arches: arches}, root: root, out: io.Discard}
		for _, step := range []func() error{
			b.createStaging, func() error { return b.prepareSources(t.Context(), targets) },
			func() error { return b.compileAll(t.Context(), targets) }, func() error { return b.install(targets) },
		} {
			if err := step(); err != nil {
				t.Fatal(err)
			}
		}
		for _, each := range targets {
			if got, err := exec.Command(filepath.Join(prefix, each.path)).CombinedOutput(); string(got) != version+" set -e\ntrue\n\x00\r\n" {
				t.Errorf("%s printed %q, %v", each.path, got, err)
			}
		}
	}
	build("1.0.0", []string{here.arch}, server, client)
	build("1.0.1", []string{here.arch}, server, client)
	build("1.0.2", nil, client)
	if _, err := os.Stat(filepath.Join(prefix, server.path)); err == nil {
		t.Error("the outdated programs for servers remain")
	}
}

func TestBuildForAnotherArchitecture(t *testing.T) {
	needs.Bulk(t)
	b := &builder{options: options{prefix: t.TempDir()}, root: t.TempDir(), staging: t.TempDir(), out: io.Discard}
	write(t, b.root+"/go.mod", "module example.org/m\n\ngo 1.26\n")
	write(t, b.root+"/main.go", "package main\n\nfunc main() {}\n")
	targets := []target{{programs.Program{Name: "small", Module: ".", Package: "."}, platform{"linux", "arm64"}, "small"}}
	if err := errors.Join(b.prepareSources(t.Context(), targets), b.compileAll(t.Context(), targets)); err != nil {
		t.Fatal(err)
	}
	built, err := elf.Open(filepath.Join(b.staging, "small"))
	if err != nil || built.Machine != elf.EM_AARCH64 {
		t.Fatalf("got %v, %v", built, err)
	}
	built.Close()
}

func TestVersionEqualsThatOfTheScript(t *testing.T) {
	needs.Programs(t, "git")
	script, err := filepath.Abs("../release/version")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	const prelude = `commit() { git -c user.name=a -c user.email=a@example.org commit -q --allow-empty -am "${1:-x}"; }; `
	for _, change := range []string{
		"git init -q; echo '# a b' >RELEASES; git add .; commit",
		"echo $(git rev-parse HEAD) 2 0.2.0 >>RELEASES",
		"commit",
		"git tag v0.3.0-rc.1",
		"commit",
		"git tag v0.3.9",
		"commit; commit",
		"commit side; echo $(git rev-parse HEAD) 3 0.4.0 >>RELEASES; git reset -q HEAD~; commit",
		"git tag -d v0.3.0-rc.1 v0.3.9 >/dev/null; printf '%040d 4 0.5.0\n' 1 >RELEASES; commit",
	} {
		cmd := exec.Command("sh", "-ec", prelude+change+`; "$0"`, script)
		cmd.Dir = dir
		want, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", change, err, want)
		}
		if got, err := repository(dir).version(t.Context()); got+"\n" != string(want) {
			t.Errorf("after %s: got %q, %v; want %q", change, got, err, want)
		}
	}
}

func TestVersionWithoutGit(t *testing.T) {
	var out strings.Builder
	got := (&builder{root: t.TempDir(), out: &out}).sourceVersion(t.Context(), time.Date(2027, 1, 2, 3, 4, 5, 0, time.UTC))
	if got != "0.0.0-unknown.20270102030405" || !strings.Contains(out.String(), "--version") {
		t.Errorf("got %s after %q", got, &out)
	}
}
