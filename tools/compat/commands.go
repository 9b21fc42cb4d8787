package main

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"strings"

	"golang.org/x/tools/go/packages"
)

// declaration is a top-level function, method or variable.
type declaration struct {
	pkg *packages.Package
	// commands are the paths of the commands that this declaration constructs, such as "muster service ls".
	commands []string
	output   featureSet
	uses     []types.Object
}

// addOutput adds the columns, fields and filters of each command to s. They are declared by the command's
// constructor or by code that the constructor references. Output that is not reachable from any command is
// listed under the name of its package.
func addOutput(s featureSet, pkgs []*packages.Package, probe probeReport) {
	all := declarations(pkgs, probe)
	add := func(d *declaration, owner string) {
		for f := range d.output {
			s.add(f.Kind, f.Name+" of "+owner)
		}
	}
	printed := make(map[*declaration]bool)
	for _, constructor := range all {
		for _, path := range constructor.commands {
			if isServer(path) {
				continue
			}
			for d := range reachable(all, constructor) {
				printed[d] = true
				add(d, `"`+path+`"`)
			}
		}
	}
	for _, d := range all {
		if !printed[d] {
			add(d, "package "+d.pkg.Name)
		}
	}
}

// isServer reports whether a command serves an API. The code of such a command refers to the response types of all
// routes, but the command prints none of those types.
func isServer(path string) bool { return path == "muster daemon" || path == "muster dashboard" }

// servesHelpers reports whether a package serves the Engine API to the helper programs. Like a server command (see
// isServer), such a package refers to response types but does not print them.
func servesHelpers(p *packages.Package) bool {
	return strings.HasSuffix(p.PkgPath, "/cli/internal/delegate")
}

// reachable returns a constructor and the declarations that the constructor references directly or indirectly. It
// excludes other constructors.
func reachable(all map[types.Object]*declaration, constructor *declaration) map[*declaration]bool {
	seen := map[*declaration]bool{constructor: true}
	for queue := []*declaration{constructor}; len(queue) > 0; queue = queue[1:] {
		for _, o := range queue[0].uses {
			if d := all[o]; d != nil && !seen[d] && len(d.commands) == 0 && !servesHelpers(d.pkg) {
				seen[d] = true
				queue = append(queue, d)
			}
		}
	}
	return seen
}

func declarations(pkgs []*packages.Package, probe probeReport) map[types.Object]*declaration {
	all := make(map[types.Object]*declaration)
	for _, p := range pkgs {
		for _, file := range p.Syntax {
			ast.Inspect(file, func(n ast.Node) bool {
				switch n := n.(type) {
				case *ast.FuncDecl:
					all[p.TypesInfo.Defs[n.Name]] = newDeclaration(p, n, probe)
				case *ast.ValueSpec:
					for _, name := range n.Names {
						all[p.TypesInfo.Defs[name]] = newDeclaration(p, n, probe)
					}
				default:
					return true
				}
				return false
			})
		}
	}
	return all
}

func newDeclaration(p *packages.Package, root ast.Node, probe probeReport) *declaration {
	d := &declaration{pkg: p, output: featureSet{}}
	for n := range ast.Preorder(root) {
		switch n := n.(type) {
		case *ast.Ident:
			switch o := p.TypesInfo.Uses[n].(type) {
			case *types.Func:
				d.uses = append(d.uses, o.Origin())
			case *types.Var:
				d.uses = append(d.uses, o)
			}
		case *ast.CompositeLit:
			if typeName(p.TypesInfo.TypeOf(n)) == "cobra.Command" {
				d.commands = append(d.commands, commandsOf(p, n, probe)...)
			}
		}
		addPrinted(d.output, p, n)
	}
	return d
}

// anyText is the pattern for the part of a string that is not constant.
const anyText = ".*"

// commandsOf returns the paths of the commands that a cobra.Command literal becomes at run time.
func commandsOf(p *packages.Package, literal *ast.CompositeLit, probe probeReport) (paths []string) {
	use, short := patternOf(p, fieldOf(literal, "Use")), patternOf(p, fieldOf(literal, "Short"))
	if use == anyText && short == anyText {
		return nil
	}
	pattern := regexp.MustCompile("^" + use + "\n" + short + "$")
	for _, c := range probe.Commands {
		if pattern.MatchString(c.Use + "\n" + c.Short) {
			paths = append(paths, c.Path)
		}
	}
	return paths
}

// patternOf returns a regular expression for the values of a string expression.
func patternOf(p *packages.Package, e ast.Expr) string {
	if text := stringOf(p, e); text != "" {
		return regexp.QuoteMeta(text)
	}
	if sum, ok := e.(*ast.BinaryExpr); ok && sum.Op == token.ADD {
		return patternOf(p, sum.X) + patternOf(p, sum.Y)
	}
	return anyText
}
