package rules

import (
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/internal/programs"
)

// goRecorder replaces go in the Makefile's recipes. It prints a line of module, package, tags and linker flags for each
// package that is built.
const goRecorder = `go() (
  shift; tags=
  while case $1 in -*) true ;; *) false ;; esac; do
    case $1 in -C) cd "$2" ;; -tags) tags=$2 ;; -ldflags) ldflags=$2 ;; -o) ;; *) echo "unknown flag $1" ;; esac
    shift 2
  done
  for pattern; do for package in ${pattern/.../*}; do echo "$(realpath --relative-to="$top" .) $package [$tags] $ldflags"; done; done
)
top=$PWD
`

// buildsOfMake returns the builds of a target of the Makefile, without runc's. It replaces each version with VERSION.
func buildsOfMake(t *testing.T, target string) (builds []string) {
	t.Helper()
	dryRun := exec.CommandContext(t.Context(), "make", "--dry-run", "--always-make", "--no-print-directory", target)
	dryRun.Dir, dryRun.Env = root, append(os.Environ(), "MAKEFLAGS=")
	recipes, err := dryRun.Output()
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(strings.ReplaceAll(string(recipes), "\\\n", " ")) {
		if !strings.Contains(line, "go build") || strings.Contains(line, "CGO_ENABLED=1") {
			continue
		}
		record := exec.CommandContext(t.Context(), "bash", "-ec", goRecorder+line)
		record.Dir = root
		out, err := record.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
		builds = append(builds, strings.Split(strings.TrimSpace(regexp.MustCompile(`=\S+`).ReplaceAllString(string(out), "=VERSION")), "\n")...)
	}
	return slices.Sorted(slices.Values(builds))
}

// TestMakefileBuildsTheListedPrograms keeps the Makefile and tools/build from building different programs.
func TestMakefileBuildsTheListedPrograms(t *testing.T) {
	for target, clientOnly := range map[string]bool{"build": false, "client-windows-amd64": true} {
		var want []string
		for _, p := range programs.All() {
			if p.Client || !clientOnly {
				want = append(want, p.Module+" "+p.Package+" ["+p.Tags+"] "+p.LinkerFlags("VERSION"))
			}
			if path.Base(p.Package) != p.Name {
				t.Errorf("the package %s does not build %s", p.Package, p.Name)
			}
		}
		slices.Sort(want)
		if got := buildsOfMake(t, target); !slices.Equal(got, want) {
			t.Errorf("make %s builds:\n%s\nbut internal/programs lists:\n%s", target, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
	for _, want := range []string{"export GOFLAGS := " + programs.GoFlags, "ARCHES := " + strings.Join(programs.Arches(), " ")} {
		if !strings.Contains(readFile(t, "Makefile"), "\n"+want+"\n") {
			t.Errorf("the Makefile does not have the line %q", want)
		}
	}
}

func TestReleaseHasTheListedPrograms(t *testing.T) {
	m := regexp.MustCompile(`"\$root/lib/muster" "\$bin"/\{(.*)\}`).FindStringSubmatch(readFile(t, filepath.Join("tools", "release", "pack")))
	if m == nil {
		t.Fatal("tools/release/pack has no list of programs")
	}
	if got, want := slices.Sorted(strings.SplitSeq(m[1], ",")), slices.Sorted(slices.Values(programs.Lib())); !slices.Equal(got, want) {
		t.Errorf("tools/release/pack packs %q, but internal/programs lists %q", got, want)
	}
}
