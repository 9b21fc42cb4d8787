package fields

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/text"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/credential"
)

const (
	// maxText bounds a path or a value that is shown, in bytes.
	maxText = 512
	// hidden stands for a credential or the content of a file.
	hidden = "(hidden)"
)

// Diff returns the fields in which two messages differ. Paths leave out the steps that
// say nothing: the image of a service's main container is task.image.
func Diff[M proto.Message](from, to M) []*controlpb.FieldChange {
	var d differences
	d.messages("", from.ProtoReflect(), to.ProtoReflect())
	return d
}

type differences []*controlpb.FieldChange

func (d *differences) add(path, from, to string) {
	*d = append(*d, &controlpb.FieldChange{
		Field: text.Clean(quote(strings.TrimPrefix(path, ".")), maxText), From: text.Clean(from, maxText), To: text.Clean(to, maxText),
	})
}

func (d *differences) messages(parent string, from, to protoreflect.Message) {
	all := from.Descriptor().Fields()
	for i := range all.Len() {
		f := all.Get(i)
		if valueOf(from, f).Equal(valueOf(to, f)) {
			continue
		}
		path := parent
		if f.Name() != "spec" && f.Name() != "replicated" {
			path += "." + string(f.Name())
		}
		switch e := entriesOf(f, from, to); {
		case e != nil && !credential.IsSecret(f):
			d.entries(path, f, e[0], e[1])
		case descends(f, from, to):
			d.messages(path, from.Get(f).Message(), to.Get(f).Message())
		default:
			d.add(path, fieldText(from, f), fieldText(to, f))
		}
	}
}

func (d *differences) entries(path string, f protoreflect.FieldDescriptor, from, to entries) {
	before := len(*d)
	for i, key := range union(from, to) {
		switch a, b := from.values[key], to.values[key]; {
		case a.Equal(b):
		case !isStruct(f) || !a.IsValid() || !b.IsValid():
			d.add(path+"."+key, valueText(f, a), valueText(f, b))
		case f.Name() == "containers" && i == 0:
			d.messages(strings.TrimSuffix(path, ".containers"), a.Message(), b.Message())
		default:
			d.messages(path+"."+key, a.Message(), b.Message())
		}
	}
	if len(*d) == before && !slices.Equal(from.keys, to.keys) { // only the order differs
		d.add(path, fmt.Sprintf("%q", from.keys), fmt.Sprintf("%q", to.keys))
	}
}

// fieldText writes a field on one line. A number or a flag without presence is never unset.
func fieldText(m protoreflect.Message, f protoreflect.FieldDescriptor) string {
	var parts []string
	switch v := m.Get(f); {
	case !m.Has(f) && (f.HasPresence() || f.Cardinality() == protoreflect.Repeated || f.Enum() != nil || v.String() == ""):
		return ""
	case credential.IsSecret(f):
		return hidden
	case f.IsMap():
		for key, value := range v.Map().Range {
			parts = append(parts, quote(key.String()+"="+value.String()))
		}
		slices.Sort(parts)
	case f.IsList():
		for i := range v.List().Len() {
			parts = append(parts, valueText(f, v.List().Get(i)))
		}
	default:
		return valueText(f, v)
	}
	return "[" + strings.Join(parts, " ") + "]"
}

// valueText writes the value of f, or one of its elements.
func valueText(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	switch value := v.Interface().(type) {
	case nil:
		return ""
	case protoreflect.Message:
		return messageText(value)
	case uint32:
		if f.Name() == "mode" { // permission bits
			return fmt.Sprintf("%#o", value)
		}
	case protoreflect.EnumNumber:
		if known := f.Enum().Values().ByNumber(value); known != nil {
			prefix := strings.TrimSuffix(string(f.Enum().Values().Get(0).Name()), "UNSPECIFIED")
			return strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(string(known.Name()), prefix), "_", "-"))
		}
	}
	return quote(v.String())
}

func messageText(m protoreflect.Message) string {
	if d, ok := m.Interface().(*durationpb.Duration); ok {
		return d.AsDuration().String()
	}
	var parts []string
	all := m.Descriptor().Fields()
	for i := range all.Len() {
		if f := all.Get(i); m.Has(f) {
			parts = append(parts, string(f.Name())+"="+fieldText(m, f))
		}
	}
	return "{" + strings.Join(parts, " ") + "}"
}

// quote quotes a text unless it is one plain word.
func quote(s string) string {
	if quoted := strconv.Quote(s); s == "" || strings.Contains(s, " ") || len(quoted) != len(s)+2 {
		return quoted
	}
	return s
}
