package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/tools/txtar"
)

// trees holds two versions of a module: a release, and a later version in which code has moved. The package "user" was
// written against the release.
const trees = `
-- release/old/old.go --
package old
const Limit = 1
var Default = 2
type List[T any] []T
func First[T any](l List[T]) T { return l[0] }
func Join(string, ...string) string { return "" }
-- release/old/sub/sub.go --
package sub
func Reset() {}
-- release/stays/stays.go --
package stays
func Kept() {}
func Was() {}
-- release/prog/main.go --
package main
func main() {}
-- now/go.mod --
module github.com/muster/muster
go 1.26
-- now/fresh/fresh.go --
package fresh
const Limit = 1
var Default = 2
type List[T any] []T
func First[T any](l List[T]) T { return l[0] }
func Join(fresh string, _ ...string) string { return fresh }
func Is() {}
func Unreleased() {}
-- now/fresh/sub/sub.go --
package sub
func Reset() {}
-- now/stays/stays.go --
package stays
func Kept() {}
-- now/cmd/prog/main.go --
// Command prog does nothing.
package main
func main() {}
-- now/user/user.go --
package user
import ("github.com/muster/muster/old"; "github.com/muster/muster/old/sub"; "github.com/muster/muster/stays")
var _ [old.Limit]int
var _ int = old.First(old.List[int]{old.Default})
var _ string = old.Join("a", "b", "c")
var _ = []func(){sub.Reset, stays.Kept, stays.Was}
`

// enterTrees unpacks the trees archive and changes the working directory to the later version of the module.
func enterTrees(t *testing.T) {
	t.Helper()
	dir := t.TempDir()
	files, err := txtar.FS(txtar.Parse([]byte(trees)))
	if err == nil {
		err = os.CopyFS(dir, files)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir + "/now")
}

func TestOldImportPathsCompile(t *testing.T) {
	enterTrees(t)
	files, err := generate(t.Context(), ".", parseMoves("# moves\nold fresh\nprog cmd/prog\nstays.Was fresh.Is\n"), []string{"../release"})
	if err != nil {
		t.Fatal(err)
	}
	if err := write(files, true); err == nil || !strings.Contains(err.Error(), "old/deprecated.go is out of date") {
		t.Errorf("check before the files exist: %v", err)
	}
	if err := write(files, false); err != nil {
		t.Fatal(err)
	}
	if err := write(files, true); err != nil {
		t.Errorf("check after writing: %v", err)
	}
	if out, err := exec.Command("go", "build", "./user", "./prog").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	if old := string(files["old/deprecated.go"]); strings.Contains(old, "Unreleased") || !strings.Contains(old, "// Deprecated: use "+module+"fresh.\npackage old") {
		t.Errorf("want a deprecated package with only the released names:\n%s", old)
	}
	if stays := string(files["stays/deprecated.go"]); strings.Contains(stays, "has moved") {
		t.Errorf("a package that remains is marked as moved:\n%s", stays)
	}
}

func TestMissingTargetIsAnError(t *testing.T) {
	enterTrees(t)
	_, err := generate(t.Context(), ".", parseMoves("stays fresh\n"), []string{"../release"})
	if err == nil || !strings.Contains(err.Error(), "Was has not moved to fresh") {
		t.Errorf("got %v", err)
	}
}
