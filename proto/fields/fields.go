// Package fields compares and merges specs field by field. It works by reflection, so a
// field that is added to a spec needs no code here.
package fields

import (
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/muster/muster/internal/diff"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/spec"
)

// isStruct reports whether the values of f are compared field by field. A duration is compared as a
// single value.
func isStruct(f protoreflect.FieldDescriptor) bool {
	return f.Message() != nil && !f.IsMap() && f.Message().ParentFile().Package() != "google.protobuf"
}

// entries are the elements of a map, or of a list whose elements have names.
type entries = diff.Entries[protoreflect.Value]

// entriesOf returns the elements of field f in each of the messages. It returns nil if the field is compared as a
// single value.
func entriesOf(f protoreflect.FieldDescriptor, messages ...protoreflect.Message) (all []entries) {
	if !f.IsMap() && !f.IsList() {
		return nil
	}
	for _, m := range messages {
		e := entries{Values: make(map[string]protoreflect.Value)}
		if f.IsMap() {
			for key, v := range m.Get(f).Map().Range {
				e.Values[key.String()] = v
			}
			e = diff.Sorted(e.Values)
		} else {
			for list, i := m.Get(f).List(), 0; i < list.Len(); i++ {
				key, ok := keyOf(f, list.Get(i))
				if !ok || e.Values[key].IsValid() {
					return nil
				}
				e.Keys, e.Values[key] = append(e.Keys, key), list.Get(i)
			}
		}
		all = append(all, e)
	}
	return all
}

// keyOf returns the name of a list element, if the elements of that list have names.
func keyOf(f protoreflect.FieldDescriptor, v protoreflect.Value) (key string, ok bool) {
	if f.Message() == nil {
		key, _, _ = strings.Cut(v.String(), "=")
		return key, f.Name() == "env"
	}
	switch e := v.Message().Interface().(type) {
	case *clusterpb.ContainerSpec:
		return e.GetName(), true
	case *clusterpb.AttachmentSpec:
		return e.GetNetwork(), true
	case *clusterpb.Mount:
		return e.GetTarget(), true
	case *clusterpb.FileReference:
		return file.Path(e), true
	case *clusterpb.Route:
		return spec.RouteName(e), true
	}
	return "", false
}

// valueOf returns the value of a field. It returns an invalid Value if the field is not set.
func valueOf(m protoreflect.Message, f protoreflect.FieldDescriptor) protoreflect.Value {
	if !m.Has(f) {
		return protoreflect.Value{}
	}
	return m.Get(f)
}

// descends reports whether field f of a and b is compared field by field. An unset message equals an empty one. A
// oneof is the exception, because setting an empty message there selects a variant.
func descends(f protoreflect.FieldDescriptor, a, b protoreflect.Message) bool {
	return isStruct(f) && !f.IsList() && (f.ContainingOneof() == nil || a.Has(f) && b.Has(f))
}
