package main

import (
	"bytes"
	"context"
	"fmt"
	"go/format"
	"go/types"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/tools/go/packages"
)

// packageComment matches the package clause of the file that has the package comment. A build
// constraint does not match, because an empty line follows it.
var packageComment = regexp.MustCompile(`(?m)^(//.*\n)package main$`)

// copyProgram copies the main package from newDir to dir, and adds the copies to files.
func copyProgram(files map[string][]byte, root, dir, newDir string) error {
	for _, name := range sourceFiles(filepath.Join(root, newDir)) {
		source, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		source = packageComment.ReplaceAll(source, []byte("${1}//\n// Deprecated: build "+module+newDir+" instead.\npackage main"))
		files[path.Join(dir, filepath.Base(name))] = append([]byte(header), source...)
	}
	return nil
}

// render adds one file of forwarders for each plan.
func render(ctx context.Context, files map[string][]byte, root string, plans []plan) error {
	scopes := make(map[string]*types.Scope)
	for _, p := range plans {
		for _, target := range p.targets {
			dir, _, _ := strings.Cut(target, ".")
			scopes[module+dir] = nil
		}
	}
	const mode = packages.NeedName | packages.NeedTypes | packages.NeedImports | packages.NeedDeps
	loaded, err := packages.Load(&packages.Config{Context: ctx, Dir: root, Mode: mode}, slices.Collect(maps.Keys(scopes))...)
	if err != nil {
		return err
	}
	for _, p := range loaded {
		if len(p.Errors) > 0 {
			return p.Errors[0]
		}
		scopes[p.PkgPath] = p.Types.Scope()
	}
	for _, p := range plans {
		if files[path.Join(p.dir, "deprecated.go")], err = renderFile(p, scopes); err != nil {
			return fmt.Errorf("%s: %w", p.dir, err)
		}
	}
	return nil
}

func renderFile(p plan, scopes map[string]*types.Scope) ([]byte, error) {
	f := &file{imports: make(map[string]string)}
	for _, name := range slices.Sorted(maps.Keys(p.targets)) {
		dir, newName, _ := strings.Cut(p.targets[name], ".")
		target := scopes[module+dir].Lookup(newName)
		if target == nil {
			return nil, fmt.Errorf("%s has not moved to %s: add it to tools/forward/moves", name, dir)
		}
		fmt.Fprintf(&f.body, "\n// Deprecated: use [%s%s.%s].\n%s\n", module, dir, newName, f.forwarder(name, target))
	}
	out := bytes.NewBufferString(header)
	if p.movedTo != "" {
		fmt.Fprintf(out, "// Package %s has moved.\n//\n// Deprecated: use %s%s.\n", p.name, module, p.movedTo)
	}
	fmt.Fprintf(out, "package %s\n\nimport (\n", p.name)
	for _, importPath := range slices.Sorted(maps.Keys(f.imports)) {
		fmt.Fprintf(out, "%s %q\n", f.imports[importPath], importPath)
	}
	out.WriteString(")\n" + f.body.String())
	return format.Source(out.Bytes())
}

// file collects declarations and the imports that they need.
type file struct {
	imports map[string]string // names by path
	body    strings.Builder
}

// qualifier imports a package and returns its local name. The name starts with an underscore, so that a
// parameter cannot shadow it.
func (f *file) qualifier(p *types.Package) string {
	if f.imports[p.Path()] == "" {
		name := "_" + p.Name()
		if slices.Contains(slices.Collect(maps.Values(f.imports)), name) {
			name += strconv.Itoa(len(f.imports))
		}
		f.imports[p.Path()] = name
	}
	return f.imports[p.Path()]
}

// forwarder returns the declaration of name that refers to target.
func (f *file) forwarder(name string, target types.Object) string {
	reference := f.qualifier(target.Pkg()) + "." + target.Name()
	switch target := target.(type) {
	case *types.Const:
		return "const " + name + " = " + reference
	case *types.TypeName:
		var params, args string
		if generic, ok := target.Type().(interface{ TypeParams() *types.TypeParamList }); ok {
			params, args = f.typeParams(generic.TypeParams())
		}
		return "type " + name + params + " = " + reference + args
	case *types.Func:
		return f.function(name, reference, target.Signature())
	}
	return "var " + name + " = " + reference
}

func (f *file) function(name, reference string, s *types.Signature) string {
	var args []string
	var params []*types.Var
	for v := range s.Params().Variables() {
		arg := v.Name()
		if arg == "" || arg == "_" {
			arg = "arg" + strconv.Itoa(len(args))
		}
		args, params = append(args, arg), append(params, types.NewParam(v.Pos(), v.Pkg(), arg, v.Type()))
	}
	typeParams, typeArgs := f.typeParams(s.TypeParams())
	call := reference + typeArgs + "(" + strings.Join(args, ", ")
	if s.Variadic() {
		call += "..."
	}
	if s.Results().Len() > 0 {
		call = "return " + call
	}
	signature := types.TypeString(types.NewSignatureType(nil, nil, nil, types.NewTuple(params...), s.Results(), s.Variadic()), f.qualifier)
	return "func " + name + typeParams + strings.TrimPrefix(signature, "func") + " {\n" + call + ")\n}"
}

// typeParams formats a type parameter list twice: as a declaration, and as type arguments.
func (f *file) typeParams(list *types.TypeParamList) (params, args string) {
	if list.Len() == 0 {
		return "", ""
	}
	var declared, passed []string
	for p := range list.TypeParams() {
		declared = append(declared, p.Obj().Name()+" "+types.TypeString(p.Constraint(), f.qualifier))
		passed = append(passed, p.Obj().Name())
	}
	return "[" + strings.Join(declared, ", ") + "]", "[" + strings.Join(passed, ", ") + "]"
}
