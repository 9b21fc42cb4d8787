//go:build !race

package integration

import (
	"fmt"
	"path/filepath"
	"sync"
	"testing"

	"github.com/muster/muster/tools/source"
)

// A file or type that exceeds these limits is split by responsibility.
const (
	maxFileLines   = 500
	maxTypeMethods = 25
)

// sizeExceptions lists the exceptions to the size limits, each with its maximum and reason. A maximum may
// be lowered, but never raised for a feature.
var sizeExceptions = map[string]exception{
	"integration/cluster.Cluster":         {38, "is the API for writing scenarios"},
	"integration/nodes.Node":              {34, "is the API for writing scenarios"},
	"manager/orchestrator/update.planner": {36, "has one read-only method for each decision of a rollout"},
	"raftstore/state.tx":                  {41, "has a method for each command of the log"},
	"worker/executor/containerd.Executor": {37, "has a method for each step of a container's lifecycle"},
	"worker/task.Controller":              {28, "has a method for each state of a task"},
}

type exception struct {
	max    int
	reason string
}

func TestFileAndTypeSizeLimits(t *testing.T) {
	pkgs := load(t)
	used := make(map[string]bool)
	check := func(sizes []source.Size, limit int, of string) {
		for _, s := range sizes {
			allowed := limit
			if e, ok := sizeExceptions[s.What]; ok && s.N > limit {
				used[s.What], allowed = true, e.max
			}
			if s.N > allowed {
				t.Errorf("%s has %d %s, at most %d are allowed: split it by topic, or add an exception with a reason to sizeExceptions", s.What, s.N, of, allowed)
			}
		}
	}
	check(source.FileLines(pkgs, false), maxFileLines, "lines")
	check(source.FileLines(pkgs, true), maxFileLines, "lines")
	check(source.TypeMethods(pkgs), maxTypeMethods, "methods")
	for name, e := range sizeExceptions {
		if !used[name] {
			t.Errorf("%s is now within the limits: remove its exception (%q) from sizeExceptions", name, e.reason)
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
