package compose

import (
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/convert/compose/keys"
	"github.com/muster/muster/convert/compose/model"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/text"
)

// Values are parsed by the kinds in convert/flags, so that files and flags accept the same syntax.

type value = model.Value

const extension = keys.Extension

// check records err at v and reports whether err is nil.
func check(v value, err error) bool {
	if err != nil {
		v.Errorf("%v", err)
	}
	return err == nil
}

// parse parses s, which is derived from v.
func parse[T any](v value, kind flags.Kind[T], s string) T {
	parsed, err := kind.Parse(s)
	if err != nil {
		v.Errorf("%s: %v", text.Quote(s), err)
	}
	return parsed
}

// set parses v into a field, unless v is unset or empty, for example after interpolating an empty
// variable.
func set[T any](field *T, v value, kind flags.Kind[T]) {
	if s := v.Text(); s != "" {
		*field = parse(v, kind, s)
	}
}

// get is like set, but returns the value.
func get[T any](v value, kind flags.Kind[T]) (parsed T) {
	set(&parsed, v, kind)
	return parsed
}

// setOptional is like set, for a field that distinguishes unset from zero.
func setOptional[T any](field **T, v value, kind flags.Kind[T]) {
	if v.Text() != "" {
		*field = new(get(v, kind))
	}
}

// setEither sets a field that two keys map to, and rejects conflicting values.
func setEither[T comparable](field *T, a, b value, kind flags.Kind[T]) {
	set(field, a, kind)
	set(field, b, kind)
	if a.Text() != "" && *field != get(a, kind) {
		a.Errorf("%s differs from %s (%s at %s); remove one of them", a.Text(), b.Key(), b.Text(), b.Where())
	}
}

// include appends the items of v that are not already in list.
func include(list *[]string, v value, kind flags.Kind[string]) {
	for _, item := range v.Items() {
		if s := get(item, kind); s != "" && !slices.Contains(*list, s) {
			*list = append(*list, s)
		}
	}
}

// replace appends item to list after removing the items with the same key.
func replace[T any](list *[]T, item T, key func(T) string) {
	*list = append(slices.DeleteFunc(*list, func(old T) bool { return key(old) == key(item) }), item)
}

// put sets a key of a map that may be nil.
func put(m *map[string]string, key, s string) {
	if *m == nil {
		*m = make(map[string]string)
	}
	(*m)[key] = s
}

func putPairs(m *map[string]string, v value) {
	for _, pair := range v.Pairs() {
		put(m, pair.Key(), pair.Verbatim())
	}
}

func sortedValues[T any](m map[string]T) (values []T) {
	for _, key := range slices.Sorted(maps.Keys(m)) {
		values = append(values, m[key])
	}
	return values
}

// orNil returns nil for an empty message. Nil and empty mean the same, but switching between them
// would count as a spec change.
func orNil[M proto.Message](m M) (none M) {
	if proto.Size(m) == 0 {
		return none
	}
	return m
}

// oneOf returns a kind that accepts only the given words.
func oneOf(words ...string) flags.Kind[string] {
	values := make(map[string]string)
	for _, w := range words {
		values[w] = w
	}
	return flags.OneOf(words, values)
}

var (
	integer = flags.Int(math.MinInt32, math.MaxInt32)
	octal   = flags.Kind[uint32]{Parse: func(s string) (uint32, error) {
		n, err := strconv.ParseUint(strings.TrimPrefix(s, "0o"), 8, 12)
		if err != nil {
			return 0, errors.New("must be an octal mode such as 0440")
		}
		return uint32(n), nil
	}}
)

// modeKind returns the kind for a file mode. YAML has already converted an unquoted mode to a
// number.
func modeKind(v value) flags.Kind[uint32] {
	if v.IsString() {
		return octal
	}
	return flags.Count
}
