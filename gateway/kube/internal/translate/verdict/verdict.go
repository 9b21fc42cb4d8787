// Package verdict decides for each field of a Kubernetes object whether muster supports, ignores or rejects it.
//
// The table covers every struct that is reachable through supported fields, and has a row for each of the struct's
// fields. A field without a row is rejected. Rules that depend on several fields or objects belong to the translation,
// and appear here as notes.
package verdict

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/kinds"
)

type verdict int

const (
	// supported fields are implemented. Their children have rows of their own.
	supported verdict = iota
	// opaque fields are accepted with all their children.
	opaque
	// ignored fields cause a warning.
	ignored
	rejected
)

// row is the verdict on some fields of one struct.
type row struct {
	verdict verdict
	// fields are JSON names, separated by spaces.
	fields string
	// note is the reason or the remedy. In a supported row, it only documents a restriction.
	note string
	// except lists the values, such as the default, that are supported even though the field is otherwise ignored or
	// rejected.
	except []string
}

func support(fields string) row      { return row{verdict: supported, fields: fields} }
func limit(fields, note string) row  { return row{verdict: supported, fields: fields, note: note} }
func accept(fields string) row       { return row{verdict: opaque, fields: fields} }
func ignore(fields, note string) row { return row{verdict: ignored, fields: fields, note: note} }
func reject(fields, note string) row { return row{verdict: rejected, fields: fields, note: note} }
func (w row) unless(values ...string) row {
	w.except = values
	return w
}

// section contains the rows of one struct.
type section struct {
	typ  reflect.Type
	rows []row
}

func of[T any](rows ...row) section { return section{reflect.TypeFor[T](), rows} }

// object returns the section of a kind. Any status is accepted, because the server replaces the status that a client
// submits.
func object[T any](rows ...row) section {
	header := []row{support("apiVersion kind metadata")}
	if _, ok := reflect.TypeFor[T]().FieldByName("Status"); ok {
		header = append(header, support("spec"), accept("status"))
	}
	return of[T](append(header, rows...)...)
}

// member is a field of a struct, with its verdict.
type member struct {
	name  string
	index []int
	row   row
}

// members returns the JSON fields of a struct, including those of inlined structs.
func members(t reflect.Type) (list []member) {
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name != "" {
			list = append(list, member{name: name, index: f.Index})
			continue
		}
		for _, inlined := range members(f.Type) {
			list = append(list, member{name: inlined.name, index: slices.Concat(f.Index, inlined.index)})
		}
	}
	return list
}

//nolint:gochecknoglobals // a constant index of the table, built on first use
var index = sync.OnceValue(func() map[reflect.Type][]member {
	byType := make(map[reflect.Type][]member)
	for _, s := range table() {
		list := members(s.typ)
		for i := range list {
			list[i].row = reject(list[i].name, "remove it")
			if n := slices.IndexFunc(s.rows, func(r row) bool { return slices.Contains(strings.Fields(r.fields), list[i].name) }); n >= 0 {
				list[i].row = s.rows[n]
			}
		}
		byType[s.typ] = list
	}
	return byType
})

// Check records the ignored and rejected fields that are set in obj.
func Check(obj kinds.Object, r *Report) {
	v := reflect.ValueOf(obj).Elem()
	if _, known := index()[v.Type()]; !known {
		r.Reject(field.NewPath("kind"), "objects of kind %s are computed by the cluster and cannot be written", v.Type().Name())
	}
	walk(v, nil, r)
}

func walk(v reflect.Value, path *field.Path, r *Report) {
	switch v.Kind() {
	case reflect.Pointer:
		walk(v.Elem(), path, r)
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Struct {
			for i := range v.Len() {
				walk(v.Index(i), path.Index(i), r)
			}
		}
	case reflect.Struct:
		for _, m := range index()[v.Type()] {
			if child := v.FieldByIndex(m.index); isSet(child) {
				m.row.apply(child, path.Child(m.name), r)
			}
		}
	default:
	}
}

func (w row) apply(v reflect.Value, path *field.Path, r *Report) {
	switch {
	case w.verdict == supported:
		walk(v, path, r)
	case w.verdict == opaque, len(w.except) > 0 && slices.Contains(w.except, fmt.Sprint(reflect.Indirect(v))):
	case w.verdict == ignored:
		r.Warn(path, "ignored: %s", w.note)
	default:
		r.Reject(path, "not supported: %s", w.note)
	}
}

// isSet reports whether a field requests anything. Charts often spell out false, "" and {}, which request nothing. An
// explicit 0 counts as set, because it can differ from the default.
func isSet(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Pointer:
		return !v.IsNil() && (v.Elem().CanInt() || isSet(v.Elem()))
	case reflect.Slice, reflect.Map:
		return v.Len() > 0
	default:
		return !v.IsZero()
	}
}
