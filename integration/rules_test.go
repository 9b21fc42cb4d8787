//go:build !race

package integration

import (
	"fmt"
	"path/filepath"
	"sync"
	"testing"

	"github.com/muster/muster/tools/source"
)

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
	pkgs, err := source.Load("..")
	if err == nil && len(pkgs) == 0 {
		root, _ := filepath.Abs("..")
		err = fmt.Errorf("no package in %s", root)
	}
	return pkgs, err
})
