package main

import (
	"go/ast"
	"go/constant"
	"go/types"

	"golang.org/x/tools/go/packages"
)

// stringOf returns the value of a constant string expression; "" for any other expression and for nil.
func stringOf(p *packages.Package, e ast.Expr) string {
	if v := p.TypesInfo.Types[e].Value; v != nil && v.Kind() == constant.String {
		return constant.StringVal(v)
	}
	return ""
}

// fieldOf returns the value of a field in a keyed struct literal, or nil.
func fieldOf(literal *ast.CompositeLit, name string) ast.Expr {
	for _, element := range literal.Elts {
		if kv, ok := element.(*ast.KeyValueExpr); ok {
			if key, ok := kv.Key.(*ast.Ident); ok && key.Name == name {
				return kv.Value
			}
		}
	}
	return nil
}

// typeName returns the name of a defined type, or of a pointer to it, as "render.Column"; "" for other types.
func typeName(t types.Type) string {
	if named, ok := types.Unalias(dereference(t)).(*types.Named); ok {
		return objectName(named.Obj())
	}
	return ""
}

// objectName prefixes an object's name with its package's name, which stays the same when the package moves. It accepts
// nil. If a helper such as render.Column is renamed, this tool must be changed to recognize both names. Until then, the
// tool reports the helper's features as removed.
func objectName(o types.Object) string {
	if o == nil || o.Pkg() == nil {
		return ""
	}
	return o.Pkg().Name() + "." + o.Name()
}

func dereference(t types.Type) types.Type {
	if pointer, ok := types.Unalias(t).(*types.Pointer); ok {
		return pointer.Elem()
	}
	return t
}

// initializer returns the expression that a variable of p is declared with, or nil.
func initializer(p *packages.Package, variable types.Object) ast.Expr {
	for _, file := range p.Syntax {
		for n := range ast.Preorder(file) {
			switch n := n.(type) {
			case *ast.AssignStmt:
				if n.Pos() == variable.Pos() {
					return n.Rhs[0]
				}
			case *ast.ValueSpec:
				if n.Pos() == variable.Pos() && len(n.Values) > 0 {
					return n.Values[0]
				}
			}
		}
	}
	return nil
}
