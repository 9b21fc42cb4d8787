package compose

import (
	"errors"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/convert/flags"
)

// Many mappings (update_config, restart_policy, healthcheck, most of x-muster) use the field names of a protobuf
// message as their keys. These mappings are converted by reflection in both directions. Package keys determines
// which fields a file may set.

// decode sets the fields of m that appear in the mappings, and returns m.
func decode[M proto.Message](m M, mappings ...value) M {
	for _, v := range mappings {
		decodeMessage(m.ProtoReflect(), v)
	}
	return m
}

func decodeMessage(m protoreflect.Message, v value) {
	for _, entry := range v.Entries() {
		switch f := m.Descriptor().Fields().ByName(protoreflect.Name(entry.Key())); {
		case f == nil || !entry.IsSet():
		case f.IsMap():
			for _, pair := range entry.Pairs() {
				m.Mutable(f).Map().Set(protoreflect.ValueOf(pair.Key()).MapKey(), protoreflect.ValueOf(pair.Text()))
			}
		case f.IsList():
			list := m.Mutable(f).List()
			for _, item := range entry.Items() {
				list.Append(decodeField(f, list.NewElement(), item))
			}
		default:
			m.Set(f, decodeField(f, m.NewField(f), entry))
		}
	}
}

// decodeField parses v into a value of the same type as the "empty" argument.
func decodeField(f protoreflect.FieldDescriptor, empty protoreflect.Value, v value) protoreflect.Value {
	switch m := empty.Interface().(type) {
	case protoreflect.Message:
		if d, ok := m.Interface().(*durationpb.Duration); ok {
			proto.Merge(d, parse(v, flags.Duration, v.Text()))
		} else {
			decodeMessage(m, v)
		}
		return empty
	case protoreflect.EnumNumber:
		return protoreflect.ValueOf(get(v, enumKind(f.Enum())))
	case bool:
		return protoreflect.ValueOf(get(v, flags.Bool))
	case uint32:
		return protoreflect.ValueOf(parse(v, flags.Count, v.Text()))
	case int64:
		return protoreflect.ValueOf(get(v, flags.Size))
	case float64:
		return protoreflect.ValueOf(get(v, number))
	case string:
		return protoreflect.ValueOf(v.Text())
	}
	v.Errorf("cannot be set in a compose file")
	return empty
}

var number = flags.Kind[float64]{Parse: func(s string) (float64, error) {
	f, err := strconv.ParseFloat(s, 64)
	if err != nil {
		return 0, errors.New("must be a number")
	}
	return f, nil
}}

// encode is the inverse of decode.
func encode(m proto.Message) mapping {
	out := make(mapping)
	m.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		out[string(f.Name())] = encodeField(f, v)
		return true
	})
	return out
}

func encodeField(f protoreflect.FieldDescriptor, field protoreflect.Value) any {
	switch v := field.Interface().(type) {
	case protoreflect.Map:
		pairs := make(map[string]string)
		for key, entry := range v.Range {
			pairs[key.String()] = entry.String()
		}
		return pairs
	case protoreflect.List:
		items := make([]any, v.Len())
		for i := range items {
			items[i] = encodeField(f, v.Get(i))
		}
		return items
	case protoreflect.Message:
		if d, ok := v.Interface().(*durationpb.Duration); ok {
			return d
		}
		return encode(v.Interface())
	case protoreflect.EnumNumber:
		return enumWord(f.Enum(), v)
	}
	return explicit{field.Interface()}
}

// enumWord formats ORDER_START_FIRST as start-first. It returns "" for UNSPECIFIED.
func enumWord(enum protoreflect.EnumDescriptor, n protoreflect.EnumNumber) string {
	v := enum.Values().ByNumber(n)
	if n == 0 || v == nil {
		return ""
	}
	prefix := strings.TrimSuffix(string(enum.Values().Get(0).Name()), "UNSPECIFIED")
	return strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(string(v.Name()), prefix), "_", "-"))
}

func enumKind(enum protoreflect.EnumDescriptor) flags.Kind[protoreflect.EnumNumber] {
	var words []string
	numbers := make(map[string]protoreflect.EnumNumber)
	for i := 1; i < enum.Values().Len(); i++ {
		n := enum.Values().Get(i).Number()
		word := enumWord(enum, n)
		words, numbers[word] = append(words, word), n
	}
	return flags.OneOf(words, numbers)
}

// setEnum is like set, for an enum that is specified by name.
func setEnum[E interface {
	~int32
	protoreflect.Enum
}](field *E, v value) {
	if v.IsSet() {
		*field = E(get(v, enumKind((*field).Descriptor())))
	}
}
