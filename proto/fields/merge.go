package fields

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/muster/muster/internal/diff"
)

// Merge is a three-way merge. The messages "live" and "want" are both derived from "base". The result is a copy of
// "want", except that every value that changed from "base" to "live" is taken from "live".
func Merge[M proto.Message](base, live, want M) M {
	merged := proto.CloneOf(want)
	merge(base.ProtoReflect(), proto.Clone(live).ProtoReflect(), merged.ProtoReflect())
	return merged
}

func merge(base, live, into protoreflect.Message) {
	all := into.Descriptor().Fields()
	for i := range all.Len() {
		f := all.Get(i)
		if valueOf(base, f).Equal(valueOf(live, f)) {
			continue
		}
		switch e := entriesOf(f, base, live, into); {
		case e != nil:
			mergeEntries(f, e[0], e[1], e[2], into)
		case descends(f, live, into):
			inBoth, inner := live.Has(f) && into.Has(f), into.Mutable(f).Message()
			merge(base.Get(f).Message(), live.Get(f).Message(), inner)
			if !inBoth && proto.Size(inner.Interface()) == 0 {
				into.Clear(f)
			}
		case live.Has(f):
			into.Set(f, live.Get(f))
		default:
			into.Clear(f)
		}
	}
}

func mergeEntries(f protoreflect.FieldDescriptor, base, live, want entries, into protoreflect.Message) {
	into.Clear(f)
	for _, key := range diff.Union(want, live) {
		was, is, v := base.Values[key], live.Values[key], want.Values[key]
		switch {
		case was.Equal(is):
		case isStruct(f) && was.IsValid() && is.IsValid() && v.IsValid():
			merge(was.Message(), is.Message(), v.Message())
		default:
			v = is
		}
		switch {
		case !v.IsValid():
		case f.IsMap():
			into.Mutable(f).Map().Set(protoreflect.ValueOfString(key).MapKey(), v)
		default:
			into.Mutable(f).List().Append(v)
		}
	}
}
