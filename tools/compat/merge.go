package main

import (
	"go/token"
	"go/types"
	"iter"
	"strings"
)

// Prefixes of the names in a merged package. Their first letter decides whether apidiff treats a name as exported.
const (
	publicPrefix  = "Public:"
	privatePrefix = "private:"
)

// merger copies the declarations of a module into a single package, under names such as "Public:cli/render.Table".
//
// apidiff follows a type alias only within one package. Without the merge, apidiff would report a moved type as changed
// even if an alias remains, and would not compare the type's fields and methods. apidiff would also ignore the internal
// types that exported declarations expose.
type merger struct {
	module string
	pkg    *types.Package
	copies map[types.Type]types.Type
}

// merge returns a package with all declarations that other modules can import from t.
func merge(t *tree) *types.Package {
	m := &merger{module: t.module + "/", pkg: types.NewPackage(t.module, "api"), copies: make(map[types.Type]types.Type)}
	for _, p := range t.packages {
		for _, name := range p.Types.Scope().Names() {
			if o := p.Types.Scope().Lookup(name); isPublic(o) {
				m.pkg.Scope().Insert(m.object(o))
			}
		}
	}
	return m.pkg
}

func isPublic(o types.Object) bool {
	return o.Exported() && o.Pkg().Name() != "main" && !strings.Contains(o.Pkg().Path()+"/", "/internal/")
}

func (m *merger) owns(p *types.Package) bool {
	return p != nil && strings.HasPrefix(p.Path(), m.module)
}

// packageOf returns the package for the copy of a field or method.
func (m *merger) packageOf(o types.Object) *types.Package {
	if m.owns(o.Pkg()) {
		return m.pkg
	}
	return o.Pkg()
}

func (m *merger) name(o types.Object) string {
	prefix := privatePrefix
	if isPublic(o) {
		prefix = publicPrefix
	}
	return prefix + strings.TrimPrefix(o.Pkg().Path(), m.module) + "." + o.Name()
}

func (m *merger) object(o types.Object) types.Object {
	t := m.typ(o.Type())
	switch o := o.(type) {
	case *types.Const:
		return types.NewConst(token.NoPos, m.pkg, m.name(o), t, o.Val())
	case *types.Func:
		return types.NewFunc(token.NoPos, m.pkg, m.name(o), m.signature(o.Signature(), nil))
	case *types.TypeName:
		named, isNamed := t.(*types.Named)
		if isNamed && !o.IsAlias() {
			return named.Obj()
		}
		if alias, ok := o.Type().(*types.Alias); ok && isNamed && alias.TypeParams().Len() > 0 {
			t = named.Origin() // a generic alias, such as: type List[T any] = moved.List[T]
		}
		return types.NewTypeName(token.NoPos, m.pkg, m.name(o), t)
	}
	return types.NewVar(token.NoPos, m.pkg, m.name(o), t)
}

func (m *merger) typ(t types.Type) types.Type {
	t = types.Unalias(t)
	if copied, ok := m.copies[t]; ok {
		return copied
	}
	switch t := t.(type) {
	case *types.Pointer:
		return types.NewPointer(m.typ(t.Elem()))
	case *types.Slice:
		return types.NewSlice(m.typ(t.Elem()))
	case *types.Array:
		return types.NewArray(m.typ(t.Elem()), t.Len())
	case *types.Map:
		return types.NewMap(m.typ(t.Key()), m.typ(t.Elem()))
	case *types.Chan:
		return types.NewChan(t.Dir(), m.typ(t.Elem()))
	case *types.Signature:
		return m.signature(t, nil)
	case *types.Struct:
		var tags []string
		for i := range t.NumFields() {
			tags = append(tags, t.Tag(i))
		}
		return types.NewStruct(each(t.Fields(), m.variable), tags)
	case *types.Interface:
		return types.NewInterfaceType(each(t.ExplicitMethods(), m.method), each(t.EmbeddedTypes(), m.typ))
	case *types.Union:
		return types.NewUnion(each(t.Terms(), func(u *types.Term) *types.Term { return types.NewTerm(u.Tilde(), m.typ(u.Type())) }))
	case *types.Named:
		return m.named(t)
	}
	return t
}

func (m *merger) named(t *types.Named) types.Type {
	if t.Origin() != t {
		// Instantiate returns an error only if validation is enabled, and the last argument disables it.
		instance, _ := types.Instantiate(nil, m.typ(t.Origin()), each(t.TypeArgs().Types(), m.typ), false)
		return instance
	}
	if !m.owns(t.Obj().Pkg()) {
		return t
	}
	copied := types.NewNamed(types.NewTypeName(token.NoPos, m.pkg, m.name(t.Obj()), nil), nil, nil)
	m.copies[t] = copied
	copied.SetTypeParams(m.typeParams(t.TypeParams()))
	copied.SetUnderlying(m.typ(t.Underlying()))
	for f := range t.Methods() {
		copied.AddMethod(m.method(f))
	}
	return copied
}

func (m *merger) method(f *types.Func) *types.Func {
	receiver := f.Signature().Recv()
	if _, unnamed := receiver.Type().(*types.Interface); unnamed {
		// The receiver is the interface that is being copied. NewInterfaceType sets it later.
		receiver = nil
	}
	return types.NewFunc(token.NoPos, m.packageOf(f), f.Name(), m.signature(f.Signature(), receiver))
}

func (m *merger) signature(s *types.Signature, receiver *types.Var) *types.Signature {
	var receiverParams []*types.TypeParam
	if receiver != nil {
		receiverParams = m.typeParams(s.RecvTypeParams())
		receiver = m.variable(receiver)
	}
	params := m.typeParams(s.TypeParams())
	tuple := func(t *types.Tuple) *types.Tuple { return types.NewTuple(each(t.Variables(), m.variable)...) }
	return types.NewSignatureType(receiver, receiverParams, params, tuple(s.Params()), tuple(s.Results()), s.Variadic())
}

// typeParams copies a list in two passes, because a constraint may mention any parameter of the list.
func (m *merger) typeParams(list *types.TypeParamList) []*types.TypeParam {
	params := each(list.TypeParams(), func(p *types.TypeParam) *types.TypeParam {
		copied := types.NewTypeParam(types.NewTypeName(token.NoPos, m.pkg, p.Obj().Name(), nil), nil)
		m.copies[p] = copied
		return copied
	})
	for i, p := range params {
		p.SetConstraint(m.typ(list.At(i).Constraint()))
	}
	return params
}

func (m *merger) variable(v *types.Var) *types.Var {
	if v.IsField() {
		return types.NewField(token.NoPos, m.packageOf(v), v.Name(), m.typ(v.Type()), v.Embedded())
	}
	return types.NewParam(token.NoPos, m.pkg, v.Name(), m.typ(v.Type()))
}

func each[T, U any](values iter.Seq[T], convert func(T) U) (converted []U) {
	for v := range values {
		converted = append(converted, convert(v))
	}
	return converted
}
