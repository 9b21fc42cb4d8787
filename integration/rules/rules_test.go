package rules

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/muster/muster/tools/source"
)

// root is the root of the repository.
const root = "../.."

const maxFileLines = 500

func TestFileSizeLimit(t *testing.T) {
	pkgs := load(t)
	for _, s := range append(source.FileLines(pkgs, false), source.FileLines(pkgs, true)...) {
		if s.N > maxFileLines {
			t.Errorf("%s has %d lines, at most %d are allowed: split it by topic", s.What, s.N, maxFileLines)
		}
	}
}

// load returns the packages of the module.
func load(t *testing.T) []source.Package {
	t.Helper()
	pkgs, err := loadOnce()
	if err != nil {
		t.Fatal(err)
	}
	return pkgs
}

var loadOnce = sync.OnceValues(func() ([]source.Package, error) {
	pkgs, err := source.Load(root)
	if err == nil && len(pkgs) == 0 {
		dir, _ := filepath.Abs(root)
		err = fmt.Errorf("no package in %s", dir)
	}
	return pkgs, err
})

// readFile returns the text of a file, whose name starts at the root of the repository.
func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
