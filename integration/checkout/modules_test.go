package checkout

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestMakefileListsEveryModule keeps a new module from escaping the tests and the linters.
func TestMakefileListsEveryModule(t *testing.T) {
	root := os.DirFS(Dir())
	makefile, err := fs.ReadFile(root, "Makefile")
	if err != nil {
		t.Fatal(err)
	}
	listed := strings.Fields(regexp.MustCompile(`(?m)^MODULES := .*`).FindString(string(makefile)))
	err = fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (name == "tools" || name != "." && strings.HasPrefix(name, ".")):
			return fs.SkipDir
		case entry.Name() == "go.mod" && !slices.Contains(listed, path.Dir(name)):
			t.Errorf("add %s to MODULES in the Makefile", path.Dir(name))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
