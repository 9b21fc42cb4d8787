package main

import (
	"cmp"
	"go/ast"
	"go/constant"
	"go/types"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/tools/go/packages"
	"golang.org/x/tools/go/types/typeutil"
)

// addPrinted adds the columns, fields and filters that one node of the syntax tree declares.
func addPrinted(s featureSet, p *packages.Package, n ast.Node) {
	switch n := n.(type) {
	case *ast.CompositeLit:
		addLiteral(s, p, n)
	case *ast.CallExpr:
		addCall(s, p, n)
	case *ast.IndexExpr:
		if key := stringOf(p, n.Index); key != "" && typeName(p.TypesInfo.TypeOf(n.X)) == "render.Row" {
			s.add(kindField, "."+key)
		}
	}
}

func addLiteral(s featureSet, p *packages.Package, literal *ast.CompositeLit) {
	switch typeName(p.TypesInfo.TypeOf(literal)) {
	case "render.Column":
		field := "." + stringOf(p, fieldOf(literal, "Field"))
		s.add(kindColumn, field)
		// If Hidden is not a constant, it may depend on a flag, so the column counts as shown.
		if hidden := p.TypesInfo.Types[fieldOf(literal, "Hidden")].Value; hidden == nil || !constant.BoolVal(hidden) {
			s.add(kindColumn, field+" shown as "+strconv.Quote(stringOf(p, fieldOf(literal, "Header"))))
		}
	case "render.Row":
		addValue(s, p, literal)
	case "noun.Inspect":
		if shape, ok := fieldOf(literal, "Shape").(*ast.FuncLit); ok {
			addResults(s, p, shape.Body)
		} else if name, ok := fieldOf(literal, "Shape").(*ast.Ident); ok {
			addResults(s, p, bodyOf(p, p.TypesInfo.Uses[name]))
		}
	case "noun.Filter", "filter.Filter":
		if key := stringOf(p, fieldOf(literal, "Key")); key != "" {
			s.add(kindFilter, key)
		}
	}
}

func addCall(s featureSet, p *packages.Package, call *ast.CallExpr) {
	if len(call.Args) == 0 {
		return
	}
	last := call.Args[len(call.Args)-1]
	switch objectName(typeutil.Callee(p.TypesInfo, call)) {
	case "render.Inspect":
		if objects, ok := last.(*ast.CompositeLit); ok {
			for _, object := range objects.Elts {
				addValue(s, p, object)
			}
		}
	case "render.Stream", "rest.JSON", "rest.Add":
		addValue(s, p, last)
	case "rest.List":
		if convert, ok := p.TypesInfo.TypeOf(last).(*types.Signature); ok {
			addFields(s, "", convert.Results().At(0).Type(), nil)
		}
	}
	if key := stringOf(p, call.Args[0]); key != "" && slices.Contains([]string{"noun.Filter", "filter.Filter"}, typeName(p.TypesInfo.TypeOf(call))) {
		s.add(kindFilter, key)
	}
}

// bodyOf returns the body of a function of p. For any other object, it returns an empty body.
func bodyOf(p *packages.Package, fn types.Object) *ast.BlockStmt {
	for _, file := range p.Syntax {
		for _, d := range file.Decls {
			if d, ok := d.(*ast.FuncDecl); ok && p.TypesInfo.Defs[d.Name] == fn {
				return d.Body
			}
		}
	}
	return &ast.BlockStmt{}
}

func addResults(s featureSet, p *packages.Package, body *ast.BlockStmt) {
	ast.Inspect(body, func(n ast.Node) bool {
		if statement, ok := n.(*ast.ReturnStmt); ok && len(statement.Results) == 1 {
			addValue(s, p, statement.Results[0])
		}
		_, nested := n.(*ast.FuncLit)
		return !nested
	})
}

// addValue adds the fields of a value that is encoded as JSON or passed to a template.
func addValue(s featureSet, p *packages.Package, e ast.Expr) {
	addFields(s, "", p.TypesInfo.TypeOf(e), nil)
	// Templates call methods as if they were fields.
	for method := range types.NewMethodSet(p.TypesInfo.TypeOf(e)).Methods() {
		if method.Obj().Exported() {
			s.add(kindField, "."+method.Obj().Name())
		}
	}
	if literal, ok := e.(*ast.CompositeLit); ok {
		for _, element := range literal.Elts {
			if kv, ok := element.(*ast.KeyValueExpr); ok && stringOf(p, kv.Key) != "" {
				s.add(kindField, "."+stringOf(p, kv.Key))
			}
		}
	}
}

// addFields adds the fields of t at any depth: the template path, and the name and type in JSON.
// parents are the structs that enclose t; they stop the recursion.
func addFields(s featureSet, path string, t types.Type, parents []*types.Struct) {
	if hasMarshaler(t) {
		return
	}
	switch t := t.Underlying().(type) {
	case *types.Pointer:
		addFields(s, path, t.Elem(), parents)
	case interface{ Elem() types.Type }:
		addFields(s, path+"[]", t.Elem(), parents)
	case *types.Struct:
		if slices.Contains(parents, t) {
			return
		}
		for i := range t.NumFields() {
			f := t.Field(i)
			name, _, _ := strings.Cut(reflect.StructTag(t.Tag(i)).Get("json"), ",")
			switch {
			case f.Embedded() && name == "":
				addFields(s, path, f.Type(), append(parents, t))
			case f.Exported() && name == "-":
				s.add(kindField, path+"."+f.Name())
			case f.Exported():
				s.add(kindField, path+"."+f.Name()+" (JSON "+jsonType(f.Type())+" "+strconv.Quote(cmp.Or(name, f.Name()))+")")
				addFields(s, path+"."+f.Name(), f.Type(), append(parents, t))
			}
		}
	}
}

// hasMarshaler reports whether t encodes itself, as time.Time does.
func hasMarshaler(t types.Type) bool {
	methods := types.NewMethodSet(t)
	return methods.Lookup(nil, "MarshalJSON") != nil || methods.Lookup(nil, "MarshalText") != nil
}

func jsonType(t types.Type) string {
	if t = dereference(t); hasMarshaler(t) {
		return typeName(t)
	}
	switch t := t.Underlying().(type) {
	case *types.Basic:
		if t.Info()&types.IsNumeric != 0 {
			return "number"
		}
		return t.Name()
	case *types.Slice:
		return "array of " + jsonType(t.Elem())
	case *types.Map, *types.Struct:
		return "object"
	}
	return "value"
}
