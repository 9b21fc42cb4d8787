package rules

import (
	"path"
	"slices"
	"strings"
	"testing"
)

// TestMakefileListsEveryModule keeps a new module from escaping the linters.
func TestMakefileListsEveryModule(t *testing.T) {
	listed := strings.Fields(runMake(t, "--eval=modules: ; @echo $(MODULES)", "modules"))
	for _, name := range sourceFiles(t, "go.mod") {
		if dir := path.Dir(name); !within(dir, "tools") && !slices.Contains(listed, dir) {
			t.Errorf("add %s to MODULES in the Makefile", dir)
		}
	}
}
