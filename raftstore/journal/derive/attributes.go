package derive

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// attributes are the details of an event.
type attributes map[string]string

// compare records a value that changed as KEY.old and KEY.new, as Docker does.
func (a attributes) compare(key, old, now string) {
	if old != now {
		a[key+".old"], a[key+".new"] = old, now
	}
}

// changed records the names of fields that changed, if there are any.
func (a attributes) changed(names []string) {
	if len(names) > 0 {
		slices.Sort(names)
		a["changed"] = strings.Join(slices.Compact(names), ",")
	}
}

// fields returns the paths of the fields in which two messages of one type differ, such as
// task.containers.env. Paths never include values or map keys.
func fields(old, now proto.Message) (paths []string) {
	if old == now { // states share unchanged messages
		return nil
	}
	a, b := old.ProtoReflect(), now.ProtoReflect()
	all := a.Descriptor().Fields()
	for i := range all.Len() {
		f := all.Get(i)
		if a.Has(f) == b.Has(f) && a.Get(f).Equal(b.Get(f)) {
			continue
		}
		inner := fieldsWithin(f, a.Get(f), b.Get(f))
		for _, path := range inner {
			paths = append(paths, string(f.Name())+"."+path)
		}
		if len(inner) == 0 {
			paths = append(paths, string(f.Name()))
		}
	}
	return paths
}

// fieldsWithin is like fields, but compares two values of field f. It returns nothing if f is
// compared as a unit: a scalar, a map, a duration, or a list whose length changed.
func fieldsWithin(f protoreflect.FieldDescriptor, a, b protoreflect.Value) (paths []string) {
	switch {
	case f.Message() == nil || f.IsMap() || f.Message().ParentFile().Package() == "google.protobuf":
	case !f.IsList():
		paths = fields(a.Message().Interface(), b.Message().Interface())
	case a.List().Len() == b.List().Len():
		for i := range a.List().Len() {
			paths = append(paths, fields(a.List().Get(i).Message().Interface(), b.List().Get(i).Message().Interface())...)
		}
	}
	return paths
}

// enumName returns the display name of an enum value, such as "drain" for AVAILABILITY_DRAIN, or "" if
// it is unset.
func enumName(value fmt.Stringer) string {
	name := strings.ToLower(value.String())
	return strings.TrimPrefix(name[strings.LastIndexByte(name, '_')+1:], "unspecified")
}

func number[T int32 | uint32 | uint64](n T) string { return strconv.FormatInt(int64(n), 10) }

// missing returns the elements of list whose key is absent from the second slice.
func missing[T comparable](list, from []T, key func(T) string) []T {
	if len(list) == 0 || slices.Equal(list, from) {
		return nil
	}
	present := make(map[string]bool, len(from))
	for _, v := range from {
		present[key(v)] = true
	}
	return slices.DeleteFunc(slices.Clone(list), func(v T) bool { return present[key(v)] })
}
