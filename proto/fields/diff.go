package fields

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/diff"
	"github.com/muster/muster/internal/text"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/stack"
)

const (
	// maxText limits a displayed path or value, in bytes.
	maxText = 512
	// Hidden replaces a redacted value, such as a credential or the content of a secret or config.
	Hidden = "(hidden)"
)

// Diff returns the fields that differ between two messages. Paths omit uninformative segments: the
// image of a service's main container is task.image.
func Diff[M proto.Message](from, to M) []*controlpb.FieldChange {
	var d differences
	d.messages("", from.ProtoReflect(), to.ProtoReflect())
	return d.changes
}

// Masked is like Diff, for records that are stored. It includes the value of a string field only if the "shown"
// callback returns true for that field. Masked also lists added and removed elements individually, whereas Diff
// puts them on one truncated line.
func Masked(from, to proto.Message, shown func(protoreflect.FieldDescriptor) bool) []*controlpb.FieldChange {
	d := differences{shown: shown}
	d.messages("", from.ProtoReflect(), to.ProtoReflect())
	return d.changes
}

type differences struct {
	changes []*controlpb.FieldChange
	shown   func(protoreflect.FieldDescriptor) bool // nil for Diff
}

func (d *differences) masked() bool { return d.shown != nil }

// hides reports whether v, a value of f, is redacted.
func (d *differences) hides(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
	switch v.Interface().(type) {
	case string, []byte:
		return d.masked() && !d.shown(f)
	}
	return false
}

func (d *differences) add(path, from, to string) {
	d.changes = append(d.changes, &controlpb.FieldChange{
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
		case credential.IsSecret(f):
			d.add(path, d.fieldText(from, f), d.fieldText(to, f))
		case e != nil:
			d.entries(path, f, e[0], e[1])
		case d.masked() && isStruct(f) && f.IsList():
			d.elements(path, f, from.Get(f).List(), to.Get(f).List())
		case descends(f, from, to), d.masked() && isStruct(f) && proto.Size(to.Get(f).Message().Interface()) > 0:
			d.messages(path, from.Get(f).Message(), to.Get(f).Message())
		default: // the last segment of a path is never omitted
			d.add(parent+"."+string(f.Name()), d.fieldText(from, f), d.fieldText(to, f))
		}
	}
}

func (d *differences) entries(path string, f protoreflect.FieldDescriptor, from, to entries) {
	before := len(d.changes)
	for _, key := range diff.Changed(from, to, protoreflect.Value.Equal) {
		a, b := from.Values[key], to.Values[key]
		if d.masked() && isStruct(f) && !a.IsValid() {
			a = protoreflect.ValueOfMessage(b.Message().New())
		}
		switch {
		case !isStruct(f) || !a.IsValid() || !b.IsValid():
			d.add(path+"."+key, d.entryText(f, key, a), d.entryText(f, key, b))
		case f.Name() == "containers" && key == diff.Union(from, to)[0]:
			d.messages(strings.TrimSuffix(path, ".containers"), a.Message(), b.Message())
		default:
			d.messages(path+"."+key, a.Message(), b.Message())
		}
	}
	if len(d.changes) == before && !slices.Equal(from.Keys, to.Keys) { // only the order differs
		d.add(path, fmt.Sprintf("%q", from.Keys), fmt.Sprintf("%q", to.Keys))
	}
}

// elements compares two lists by position, ignoring their common suffix.
func (d *differences) elements(path string, f protoreflect.FieldDescriptor, from, to protoreflect.List) {
	n, m := from.Len(), to.Len()
	for n > 0 && m > 0 && from.Get(n-1).Equal(to.Get(m-1)) {
		n, m = n-1, m-1
	}
	for i := range max(n, m) {
		var a, b protoreflect.Value
		if i < n {
			a = from.Get(i)
		}
		if i < m {
			b = to.Get(i)
		}
		if !a.Equal(b) {
			d.add(path+"."+strconv.Itoa(i), d.valueText(f, a), d.valueText(f, b))
		}
	}
}

// fieldText formats a field on one line. A number or bool without field presence always counts as set.
func (d *differences) fieldText(m protoreflect.Message, f protoreflect.FieldDescriptor) string {
	var parts []string
	switch v := m.Get(f); {
	case !m.Has(f) && (f.HasPresence() || f.Cardinality() == protoreflect.Repeated || f.Enum() != nil || v.String() == ""):
		return ""
	case credential.IsSecret(f):
		return Hidden
	case f.IsMap():
		for key, value := range v.Map().Range {
			if d.masked() {
				parts = append(parts, quote(key.String())+"="+d.entryText(f, key.String(), value))
			} else {
				parts = append(parts, quote(key.String()+"="+value.String()))
			}
		}
		slices.Sort(parts)
	case f.IsList():
		for i := range v.List().Len() {
			parts = append(parts, d.valueText(f, v.List().Get(i)))
		}
	default:
		return d.valueText(f, v)
	}
	return "[" + strings.Join(parts, " ") + "]"
}

// entryText formats the element of f that has the given key.
func (d *differences) entryText(f protoreflect.FieldDescriptor, key string, v protoreflect.Value) string {
	if v.IsValid() && IsStackLabel(f, key) {
		return quote(v.String())
	}
	return d.valueText(f, v)
}

// IsStackLabel reports whether the entry of map f with the given key is the name of a stack. [Masked] never
// redacts such an entry.
func IsStackLabel(f protoreflect.FieldDescriptor, key string) bool {
	return f.IsMap() && f.Name() == "labels" && key == stack.Label
}

// valueText formats the value of f, or one of its elements.
func (d *differences) valueText(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	if d.hides(f, v) {
		return Hidden
	}
	switch value := v.Interface().(type) {
	case nil:
		return ""
	case protoreflect.Message:
		return d.messageText(value)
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

func (d *differences) messageText(m protoreflect.Message) string {
	switch known := m.Interface().(type) {
	case *durationpb.Duration:
		return known.AsDuration().String()
	case *timestamppb.Timestamp:
		return known.AsTime().Format(time.RFC3339)
	}
	var parts []string
	all := m.Descriptor().Fields()
	for i := range all.Len() {
		if f := all.Get(i); m.Has(f) {
			parts = append(parts, string(f.Name())+"="+d.fieldText(m, f))
		}
	}
	return "{" + strings.Join(parts, " ") + "}"
}

// quote quotes s unless it is a single plain word.
func quote(s string) string {
	if quoted := strconv.Quote(s); s == "" || strings.Contains(s, " ") || len(quoted) != len(s)+2 {
		return quoted
	}
	return s
}
