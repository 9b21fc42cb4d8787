package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

// probeSource is the probe, a program that prints the run-time features. It is compiled against each tree.
const probeSource = "tools/compat/probe/main.go"

// tree is one version of the module.
type tree struct {
	module   string
	packages []*packages.Package
	probe    probeReport
}

// probeReport is the output of the probe.
type probeReport struct {
	Commands []struct{ Path, Use, Short string }
	Features []feature
}

// load type-checks the module in dir and runs the probe in it.
func load(ctx context.Context, dir string) (*tree, error) {
	t, err := typeCheck(ctx, dir)
	if err != nil {
		return nil, fmt.Errorf("load %s: %w", dir, err)
	}
	if t.probe, err = runProbe(ctx, dir); err != nil {
		return nil, fmt.Errorf("run %s in %s: %w", probeSource, dir, err)
	}
	return t, nil
}

func typeCheck(ctx context.Context, dir string) (*tree, error) {
	const mode = packages.NeedName | packages.NeedModule | packages.NeedImports | packages.NeedTypes | packages.NeedSyntax | packages.NeedTypesInfo
	pkgs, err := packages.Load(&packages.Config{Context: ctx, Dir: dir, Mode: mode}, "./...")
	if err != nil {
		return nil, err
	}
	for _, p := range pkgs {
		if len(p.Errors) > 0 {
			return nil, p.Errors[0]
		}
	}
	if len(pkgs) == 0 || pkgs[0].Module == nil {
		return nil, errors.New("not a Go module")
	}
	return &tree{module: pkgs[0].Module.Path, packages: pkgs}, nil
}

func runProbe(ctx context.Context, dir string) (report probeReport, err error) {
	source, err := filepath.Abs(probeSource)
	if err != nil {
		return report, err
	}
	cmd := exec.CommandContext(ctx, "go", "run", source)
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return report, err
	}
	err = json.Unmarshal(out, &report)
	return report, err
}

// shipped returns the packages that are linked into a program that users install. Test doubles are excluded, because a
// route that they register could hide the removal of the real route.
func (t *tree) shipped() (pkgs []*packages.Package) {
	var visit func(*packages.Package)
	visit = func(p *packages.Package) {
		if !slices.Contains(t.packages, p) || slices.Contains(pkgs, p) {
			return
		}
		pkgs = append(pkgs, p)
		for _, imported := range p.Imports {
			visit(imported)
		}
	}
	for _, p := range t.packages {
		top, _, _ := strings.Cut(strings.TrimPrefix(p.PkgPath, t.module+"/"), "/")
		if p.Name == "main" && top != "tools" && top != "integration" {
			visit(p)
		}
	}
	return pkgs
}
