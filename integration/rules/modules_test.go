package rules

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

// TestMakefileListsEveryModule keeps a new module from escaping the linters.
func TestMakefileListsEveryModule(t *testing.T) {
	listed := strings.Fields(runMake(t, "--eval=modules: ; @echo $(MODULES)", "modules"))
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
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
