package rules

import (
	"go/build"
	"maps"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// tiers has the arguments of make for each tier. The repeats of other tiers' tests are omitted: the packages with
// prerequisites in CI, and the race detector and similar parts at night.
var tiers = map[string][]string{
	"make test":    {"test"},
	"CI":           {"check", "WITH_NEEDS="},
	"make nightly": {"nightly", "REPEATS="},
}

// TestEveryTestIsInOneTier compares the test files of all modules with the packages in the commands of each tier.
func TestEveryTestIsInOneTier(t *testing.T) {
	selected := make(map[string][]selection)
	for tier, args := range tiers {
		selected[tier] = selections(runMake(t, append(args, "--dry-run", "RUN_TESTS=go test")...))
	}
	files := testFiles(t)
	for _, dir := range slices.Sorted(maps.Keys(files)) {
		var runBy []string
		module := moduleOf(dir)
		for tier, list := range selected {
			if slices.ContainsFunc(list, func(s selection) bool { return s.module == module && s.matches(dir) }) {
				runBy = append(runBy, tier)
			}
		}
		if len(runBy) != 1 {
			t.Errorf(`the tests of %s are in the tiers %q, want exactly one; see "Tests" in CONTRIBUTING.md`, dir, runBy)
		}
	}
}

func TestEveryTestFileIsCompiled(t *testing.T) {
	linux := build.Default
	linux.GOOS, linux.GOARCH, linux.CgoEnabled = "linux", "amd64", false
	for dir, names := range testFiles(t) {
		for _, name := range names {
			if compiled, err := linux.MatchFile(path.Join(root, dir), name); !compiled {
				t.Errorf("no tier compiles %s, because of its build constraint (error: %v)", path.Join(dir, name), err)
			}
		}
	}
}

// TestNoTestSkipsEveryTier also reads the files that are not tests, because tests call them.
func TestNoTestSkipsEveryTier(t *testing.T) {
	for _, pkg := range load(t) {
		if pkg.Dir == "integration/needs" {
			continue
		}
		isProduct := moduleOf(pkg.Dir) == "." && !within(pkg.Dir, "integration tools")
		for _, file := range pkg.Files {
			code := readFile(t, file.Path)
			if isProduct && callsShort.MatchString(code) {
				t.Errorf("%s: call needs.Bulk instead of testing.Short, so that CI runs the test", file.Path)
			}
			if !isProduct && callsLong.MatchString(code) {
				t.Errorf("%s: move the test to integration/nightly, because no tier sets MUSTER_LONG for this directory", file.Path)
			}
		}
	}
}

var (
	callsShort = regexp.MustCompile(`\btesting\.Short\(`)
	callsLong  = regexp.MustCompile(`\bneeds\.Long\(|Getenv\("MUSTER_LONG"\)`)
)

// TestContributingListsEveryArea also catches a misspelled directory, which would be an area of its own.
func TestContributingListsEveryArea(t *testing.T) {
	areas := strings.Fields(runMake(t, "--eval=areas: ; @echo $(AREAS)", "areas"))
	_, table, _ := strings.Cut(readFile(t, "CONTRIBUTING.md"), "| area | covers |\n")
	table, _, _ = strings.Cut(table, "\n\n")
	var listed []string
	for _, row := range regexp.MustCompile("(?m)^\\| `(\\w+)` \\|").FindAllStringSubmatch(table, -1) {
		listed = append(listed, row[1])
	}
	if slices.Sort(listed); len(areas) == 0 || !slices.Equal(listed, areas) {
		t.Errorf("CONTRIBUTING.md lists the areas %q, but the directories are %q", listed, areas)
	}
}

// selection is a package pattern of a "go test" command. Both paths start at the root of the repository.
type selection struct{ module, pattern string }

func (s selection) matches(dir string) bool {
	parent, isTree := strings.CutSuffix(s.pattern, "/...")
	if !isTree {
		return dir == s.pattern
	}
	below, found := strings.CutPrefix(dir+"/", parent+"/")
	return found && !ignoredByGo.MatchString(below)
}

var (
	// ignoredByGo matches the directories that "..." does not enter.
	ignoredByGo = regexp.MustCompile(`(^|/)(testdata/|[_.])`)
	testCommand = regexp.MustCompile(`(?m)^(?:cd (\S+) && )?go test(?: -C (\S+))? (.*)`)
)

// selections returns the package patterns of the "go test" commands in a script.
func selections(script string) (all []selection) {
	for _, m := range testCommand.FindAllStringSubmatch(script, -1) {
		module := path.Join(".", m[1], m[2])
		patterns := slices.DeleteFunc(strings.Fields(m[3]), func(arg string) bool { return !strings.HasPrefix(arg, "./") })
		if len(patterns) == 0 {
			patterns = []string{"."}
		}
		for _, pattern := range patterns {
			all = append(all, selection{module, path.Join(module, pattern)})
		}
	}
	return all
}

// testFiles returns the names of the test files of all modules, by directory.
func testFiles(t *testing.T) map[string][]string {
	t.Helper()
	files := make(map[string][]string)
	for _, name := range sourceFiles(t, "*_test.go") {
		files[path.Dir(name)] = append(files[path.Dir(name)], path.Base(name))
	}
	return files
}

// moduleOf returns the directory of the module that contains dir.
func moduleOf(dir string) string {
	for ; dir != "."; dir = path.Dir(dir) {
		if _, err := os.Stat(path.Join(root, dir, "go.mod")); err == nil {
			break
		}
	}
	return dir
}

// runMake returns the output of make, without the settings of a make that has started this test.
func runMake(t *testing.T, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), "make", append([]string{"--no-print-directory"}, args...)...)
	cmd.Dir, cmd.Stderr = root, &stderr
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + os.Getenv("HOME")}
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("make %q: %v\n%s", args, err, &stderr)
	}
	return string(out)
}
