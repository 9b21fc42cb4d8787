package text

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// MaxAsked is the maximum length of a string in a request, in bytes. It equals Linux's limit for one
// argument or environment variable (MAX_ARG_STRLEN).
const MaxAsked = 128 << 10

// MaxWord is the maximum length of a process argument or environment variable, in bytes: MaxAsked
// minus the terminating NUL.
const MaxWord = MaxAsked - 1

// Check validates a message. On failure it returns ErrInvalidArgument with a line that names the
// field and quotes the value. It rejects:
//   - a string that is not valid UTF-8, is longer than MaxAsked, or contains a NUL, which no system
//     call accepts
//   - an enum value or field that is unknown to this version
//   - a time or duration that is out of range
func Check(m proto.Message) error {
	err := walk(m.ProtoReflect(), func(p place, s string) (string, error) { return s, checkString(p, s) })
	if err != nil {
		return err
	}
	if err := checkKnown(m.ProtoReflect()); err != nil {
		return err
	}
	return checkValues(m.ProtoReflect())
}

func checkString(p place, s string) error {
	reason := ""
	switch {
	case !utf8.ValidString(s):
		reason = "is not valid UTF-8"
	case strings.Contains(s, "\x00"):
		reason = "has a NUL character"
	case len(s) > MaxAsked:
		reason = fmt.Sprintf("has %d bytes, at most %d are allowed", len(s), MaxAsked)
	default:
		return nil
	}
	return fmt.Errorf("%s %s: %s: %w", displayName(p.field), Quote(s), reason, errdefs.ErrInvalidArgument)
}

// CheckLine rejects s unless it is a single line of printable characters. The first argument is the
// value's name in the error message.
func CheckLine(field, s string) error {
	if !utf8.ValidString(s) || strings.ContainsFunc(s, func(r rune) bool { return r == '\n' || r == '\t' || isControl(r) }) {
		return fmt.Errorf("%s %s: use one line without control characters: %w", field, Quote(s), errdefs.ErrInvalidArgument)
	}
	return nil
}

// displayName returns the user-facing name of a field.
func displayName(fd protoreflect.FieldDescriptor) string {
	return strings.ReplaceAll(string(fd.Name()), "_", " ")
}

// Quote formats a value for a message. It escapes nonprintable characters as Go does, and truncates
// a long value.
func Quote(s string) string {
	const most = 64
	if len(s) > most {
		return fmt.Sprintf("%q…", s[:most])
	}
	return fmt.Sprintf("%q", s)
}

// checkValues checks enum values, times and durations.
func checkValues(m protoreflect.Message) (err error) {
	m.Range(func(fd protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case fd.IsMap():
			v.Map().Range(func(_ protoreflect.MapKey, v protoreflect.Value) bool {
				err = checkValue(fd.MapValue(), v)
				return err == nil
			})
		case fd.IsList():
			for i := range v.List().Len() {
				if err = checkValue(fd, v.List().Get(i)); err != nil {
					return false
				}
			}
		default:
			err = checkValue(fd, v)
		}
		return err == nil
	})
	return err
}

func checkValue(fd protoreflect.FieldDescriptor, v protoreflect.Value) error {
	if err := checkRange(fd, v); err != nil || fd.Kind() != protoreflect.MessageKind {
		return err
	}
	return checkValues(v.Message())
}

// checkRange returns an error if v is an unknown enum value or an invalid time or duration, and nil
// otherwise.
func checkRange(fd protoreflect.FieldDescriptor, v protoreflect.Value) error {
	switch fd.Kind() {
	case protoreflect.EnumKind:
		if words := fd.Enum().Values(); words.ByNumber(v.Enum()) == nil {
			return fmt.Errorf("%s %d: this version supports %d to %d: %w",
				displayName(fd), v.Enum(), words.Get(0).Number(), words.Get(words.Len()-1).Number(), errdefs.ErrInvalidArgument)
		}
	case protoreflect.MessageKind:
		valid := func() error { return nil }
		switch m := v.Message().Interface().(type) {
		case *durationpb.Duration:
			valid = m.CheckValid
		case *timestamppb.Timestamp:
			valid = m.CheckValid
		}
		if err := valid(); err != nil {
			return fmt.Errorf("%s: %w: %w", displayName(fd), err, errdefs.ErrInvalidArgument)
		}
	default: // nothing to check
	}
	return nil
}
