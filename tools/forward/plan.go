package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"strings"
)

// moveTable maps an old directory or DIRECTORY.Identifier to the new one.
type moveTable map[string]string

func parseMoves(text string) moveTable {
	moves := make(moveTable)
	for line := range strings.Lines(text) {
		if fields := strings.Fields(line); len(fields) == 2 && fields[0] != "#" {
			moves[fields[0]] = fields[1]
		}
	}
	return moves
}

// directory returns the new place of a directory, which may have moved with one of its parents.
func (m moveTable) directory(dir string) (newDir string, moved bool) {
	for parent := dir; parent != "."; parent = path.Dir(parent) {
		if to, ok := m[parent]; ok {
			return to + dir[len(parent):], true
		}
	}
	return "", false
}

// plan lists the forwarders of one old package.
type plan struct {
	dir, name string
	// movedTo is set if no handwritten code remains in dir.
	movedTo string
	// targets maps an old identifier to its new DIRECTORY.Identifier.
	targets map[string]string
}

// plan finds the released identifiers that dir no longer declares. It skips the identifiers that are not in the move
// table; "make compat" reports those as removed.
func (m moveTable) plan(dir string, old, now declarations) plan {
	p := plan{dir: dir, name: old.name, targets: make(map[string]string)}
	newDir, moved := m.directory(dir)
	if now.name == "" {
		p.movedTo = newDir
	}
	for name := range old.exported {
		switch to, listed := m[dir+"."+name]; {
		case now.exported[name]:
		case listed:
			p.targets[name] = to
		case moved:
			p.targets[name] = newDir + "." + name
		}
	}
	return p
}

// declarations are the name of a package and its exported top-level identifiers.
type declarations struct {
	name     string
	exported map[string]bool
}

// releasedPackages returns the importable packages of all releases by directory.
func releasedPackages(releases []string) (map[string]declarations, error) {
	all := make(map[string]declarations)
	for _, root := range releases {
		err := filepath.WalkDir(root, func(name string, entry fs.DirEntry, err error) error {
			if err != nil || !entry.IsDir() {
				return err
			}
			if entry.Name() == "internal" || entry.Name() == "testdata" {
				return fs.SkipDir
			}
			d, err := readPackage(name)
			if dir, _ := filepath.Rel(root, name); d.name != "" { // Rel cannot fail, because name is below root
				maps.Copy(d.exported, all[dir].exported)
				all[dir] = d
			}
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("read release: %w", err)
		}
	}
	return all, nil
}

// readPackage reads the handwritten files of a directory, which need not exist.
func readPackage(dir string) (declarations, error) {
	d := declarations{exported: make(map[string]bool)}
	for _, name := range sourceFiles(dir) {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments)
		if err != nil {
			return d, err
		}
		if ast.IsGenerated(file) {
			continue
		}
		d.name = file.Name.Name
		for identifier := range file.Scope.Objects {
			if ast.IsExported(identifier) {
				d.exported[identifier] = true
			}
		}
	}
	return d, nil
}

// sourceFiles returns the Go files of a directory, without tests.
func sourceFiles(dir string) (names []string) {
	all, _ := filepath.Glob(filepath.Join(dir, "*.go")) // the pattern is valid
	for _, name := range all {
		if !strings.HasSuffix(name, "_test.go") {
			names = append(names, name)
		}
	}
	return names
}
