package text

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// MaxObserved is the maximum length, in bytes, of an observed string such as a task's output. MaxAsked is the limit for
// a string in a request.
const MaxObserved = 4 << 10

// ellipsis is the suffix of a truncated string.
const ellipsis = "…"

// Clean returns s as valid UTF-8 of at most limit bytes, in whole characters. Invalid bytes and
// terminal control characters become U+FFFD. Tabs are preserved, and CRLF and CR become LF.
func Clean(s string, limit int) string {
	if len(s) > limit {
		s = s[:max(0, limit-len(ellipsis))]
		for i := 0; i < utf8.UTFMax && len(s) > 0; i++ { // drop a character that the truncation split
			if r, size := utf8.DecodeLastRuneInString(s); r != utf8.RuneError || size != 1 {
				break
			}
			s = s[:len(s)-1]
		}
		s += ellipsis
	}
	if isClean(s) {
		return s
	}
	s = strings.ReplaceAll(strings.ReplaceAll(s, "\r\n", "\n"), "\r", "\n")
	s = strings.Map(func(r rune) rune {
		if isControl(r) {
			return utf8.RuneError
		}
		return r
	}, s)
	if len(s) > limit { // s may have grown, because the replacement character is longer than one byte
		return Clean(s, limit)
	}
	return s
}

func isClean(s string) bool {
	for len(s) > 0 && ' ' <= s[0] && s[0] <= '~' {
		s = s[1:]
	}
	return utf8.ValidString(s) && !strings.ContainsFunc(s, isControl)
}

// isControl reports whether a terminal interprets r instead of displaying it: control characters other than LF and tab,
// and characters that change the text direction (Unicode Standard Annex 9, section 2).
func isControl(r rune) bool {
	return unicode.IsControl(r) && r != '\n' && r != '\t' || unicode.Is(unicode.Bidi_Control, r)
}

// CleanMessage applies Clean to all strings in m, at any depth, with a limit of MaxObserved bytes. It
// drops fields and enum values that are unknown to this version, and invalid times. It writes only to
// fields that must change.
func CleanMessage(m proto.Message) {
	dropUnknown(m.ProtoReflect())
	walk(m.ProtoReflect(), func(_ place, s string) (string, error) { //nolint:errcheck // the callback never fails
		return Clean(s, MaxObserved), nil
	})
}

// Each calls f for each string in m, at any depth. The key argument of f is true if the string is a
// map key of the field. Each stops at the first error from f and returns it.
func Each(m proto.Message, f func(field protoreflect.FieldDescriptor, key bool, s string) error) error {
	return walk(m.ProtoReflect(), func(p place, s string) (string, error) { return s, f(p.field, p.key, s) })
}

// place is the location of a string.
type place struct {
	field protoreflect.FieldDescriptor
	// key is true for a map key and false for a value.
	key bool
}

// walk calls f for each string in m and writes back the result. It stops at the first error.
func walk(m protoreflect.Message, f func(place, string) (string, error)) (err error) {
	m.Range(func(fd protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case fd.IsMap():
			err = walkMap(fd, v.Map(), f)
		case fd.IsList():
			err = walkList(fd, v.List(), f)
		default:
			err = walkValue(fd, v, f, func(v protoreflect.Value) { m.Set(fd, v) })
		}
		return err == nil
	})
	return err
}

// walkValue walks a single value.
func walkValue(fd protoreflect.FieldDescriptor, v protoreflect.Value, f func(place, string) (string, error), set func(protoreflect.Value)) error {
	switch fd.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return walk(v.Message(), f)
	case protoreflect.StringKind:
		s, err := f(place{field: fd}, v.String())
		if err == nil && s != v.String() {
			set(protoreflect.ValueOfString(s))
		}
		return err
	default: // contains no string
		return nil
	}
}

func walkList(fd protoreflect.FieldDescriptor, list protoreflect.List, f func(place, string) (string, error)) error {
	if k := fd.Kind(); k != protoreflect.StringKind && k != protoreflect.MessageKind {
		return nil
	}
	for i := range list.Len() {
		if err := walkValue(fd, list.Get(i), f, func(v protoreflect.Value) { list.Set(i, v) }); err != nil {
			return err
		}
	}
	return nil
}

func walkMap(fd protoreflect.FieldDescriptor, entries protoreflect.Map, f func(place, string) (string, error)) (err error) {
	type entry struct {
		was, is protoreflect.MapKey
		value   protoreflect.Value
	}
	var changed []entry
	entries.Range(func(k protoreflect.MapKey, v protoreflect.Value) bool {
		e := entry{k, k, v}
		if fd.MapKey().Kind() == protoreflect.StringKind {
			var s string
			if s, err = f(place{field: fd, key: true}, k.String()); err != nil {
				return false
			}
			e.is = protoreflect.ValueOfString(s).MapKey()
		}
		moved := e.is.String() != k.String()
		if fd.MapValue().Kind() == protoreflect.StringKind {
			var s string
			if s, err = f(place{field: fd}, v.String()); err != nil {
				return false
			}
			moved = moved || s != v.String()
			e.value = protoreflect.ValueOfString(s)
		} else if fd.MapValue().Kind() == protoreflect.MessageKind {
			err = walk(v.Message(), f)
		}
		if moved {
			changed = append(changed, e)
		}
		return err == nil
	})
	for _, e := range changed {
		entries.Clear(e.was)
	}
	for _, e := range changed {
		entries.Set(e.is, e.value)
	}
	return err
}
