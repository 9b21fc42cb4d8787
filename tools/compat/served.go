package main

import (
	"go/ast"
	"go/constant"
	"go/types"
	"path"
	"regexp"
	"strings"

	"golang.org/x/tools/go/packages"
	"golang.org/x/tools/go/types/typeutil"
)

var (
	httpPattern  = regexp.MustCompile(`^(GET|HEAD|POST|PUT|PATCH|DELETE) /\S*$`)
	placeholder  = regexp.MustCompile(`\{\w+`)
	variableName = regexp.MustCompile(`^(MUSTER|DOCKER|COMPOSE)(_[A-Z]+)+$`)
	metricName   = regexp.MustCompile(`^muster_\w+$`)
	registerFunc = regexp.MustCompile(`\.Register(\w+)Server$`)
)

// addServed adds the routes, metrics and environment variables of a package.
func addServed(s featureSet, p *packages.Package) {
	server := serverOf(p)
	for _, file := range p.Syntax {
		for n := range ast.Preorder(file) {
			switch n := n.(type) {
			case *ast.BasicLit:
				text := stringOf(p, n)
				if server != "" && httpPattern.MatchString(text) {
					s.add(kindHTTPRoute, placeholder.ReplaceAllString(text, "{")+" of "+server)
				}
				if variableName.MatchString(text) {
					s.add(kindVariable, text)
				}
			case *ast.CompositeLit:
				if name := stringOf(p, fieldOf(n, "Name")); metricName.MatchString(name) && fieldOf(n, "Help") != nil {
					s.add(kindMetric, name)
				}
			case *ast.CallExpr:
				addMetric(s, p, n)
				addRegistered(s, p, n)
			}
		}
	}
}

// serverOf returns the name of the package that serves the HTTP patterns in p, or "". The packages of a gateway's
// internal directory declare routes that the gateway serves.
func serverOf(p *packages.Package) string {
	if usesServeMux(p) {
		return p.Name
	}
	if parent, _, ok := strings.Cut(p.PkgPath, "/internal/"); ok && path.Base(path.Dir(parent)) == "gateway" {
		return path.Base(parent)
	}
	return ""
}

func usesServeMux(p *packages.Package) bool {
	for _, o := range p.TypesInfo.Uses {
		if name := objectName(o); name == "http.ServeMux" || name == "http.NewServeMux" {
			return true
		}
	}
	return false
}

// addMetric recognizes a call whose arguments are the name of a metric, its help text and its labels.
func addMetric(s featureSet, p *packages.Package, call *ast.CallExpr) {
	if len(call.Args) < 2 || stringOf(p, call.Args[1]) == "" {
		return
	}
	name := stringOf(p, call.Args[0])
	if !metricName.MatchString(name) {
		return
	}
	s.add(kindMetric, name)
	if kind, ok := strings.CutPrefix(objectName(typeutil.Callee(p.TypesInfo, call)), "metric."); ok {
		s.add(kindMetric, name+" of type "+strings.ToLower(kind))
	}
	labels := call.Args[2:]
	if variable, ok := call.Args[len(call.Args)-1].(*ast.Ident); ok && call.Ellipsis.IsValid() {
		if list, ok := initializer(p, p.TypesInfo.Uses[variable]).(*ast.CompositeLit); ok {
			labels = list.Elts
		}
	}
	for _, e := range labels {
		if label := stringOf(p, e); label != "" {
			s.add(kindMetric, name+" with label "+label)
		}
	}
}

// addRegistered recognizes a call of a generated RegisterXServer function, and adds the methods that
// the server implements. buf only checks that a method is still declared.
func addRegistered(s featureSet, p *packages.Package, call *ast.CallExpr) {
	register := typeutil.Callee(p.TypesInfo, call)
	match := registerFunc.FindStringSubmatch(objectName(register))
	if match == nil || len(call.Args) != 2 {
		return
	}
	service, generated := match[1], register.Pkg().Scope()
	for method := range types.NewMethodSet(p.TypesInfo.TypeOf(call.Args[1])).Methods() {
		route, isRoute := generated.Lookup(service + "_" + method.Obj().Name() + "_FullMethodName").(*types.Const)
		fn, isFunc := method.Obj().(*types.Func)
		if isRoute && isFunc && !strings.HasSuffix(typeName(fn.Signature().Recv().Type()), ".Unimplemented"+service+"Server") {
			s.add(kindGRPCRoute, constant.StringVal(route.Val()))
		}
	}
}
