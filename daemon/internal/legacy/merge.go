package legacy

import (
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// merge performs a three-way merge of a spec. The argument "stored" is the complete spec, "seen" is the part that the
// old client can read, and "sent" is the spec that the client wrote back. merge computes the changes from "seen" to
// "sent", and applies them to "stored". Fields that exist only in "stored" are kept.
func merge(stored, seen, sent protoreflect.Message) error {
	fields := stored.Descriptor().Fields()
	for i := range fields.Len() {
		var err error
		switch f := fields.Get(i); {
		case seen.Has(f) == sent.Has(f) && seen.Get(f).Equal(sent.Get(f)):
		case f.Name() == "containers" && seen.Has(f) && sent.Has(f): // merge only the main container, which is first
			err = merge(values(stored, f)[0].Message(), values(seen, f)[0].Message(), values(sent, f)[0].Message())
		case f.IsList():
			err = mergeList(stored, f, values(seen, f), values(sent, f))
		case f.Message() != nil && !f.IsMap():
			part := stored.Mutable(f).Message()
			if err = merge(part, seen.Get(f).Message(), sent.Get(f).Message()); !sent.Has(f) && proto.Size(part.Interface()) == 0 {
				stored.Clear(f)
			}
		case sent.Has(f):
			stored.Set(f, sent.Get(f))
		default:
			stored.Clear(f)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// mergeList keeps the stored form of each element that the client returned unchanged. It rejects a change to an element
// with fields that the old client cannot see, such as a port with an allow list. In that case, mergeList cannot
// determine whether the client edited the element or replaced it.
func mergeList(stored protoreflect.Message, f protoreflect.FieldDescriptor, seen, sent []protoreflect.Value) error {
	before, merged := values(stored, f), stored.NewField(f).List()
	for _, v := range sent {
		if i := slices.IndexFunc(seen, v.Equal); i >= 0 {
			v = before[i]
			before, seen = slices.Delete(before, i, i+1), slices.Delete(seen, i, i+1)
		}
		merged.Append(v)
	}
	if f.Message() != nil && !slices.EqualFunc(before, seen, protoreflect.Value.Equal) {
		return fmt.Errorf("this change would drop settings of the %s that a client of release %s cannot see: use a current client: %w",
			f.Name(), release, errdefs.ErrFailedPrecondition)
	}
	stored.Set(f, protoreflect.ValueOfList(merged))
	return nil
}
