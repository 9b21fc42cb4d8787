package decode

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// merge applies the difference between base and next to dst, field by field. All three must have the
// same type. Values are not copied, so dst aliases parts of next afterwards.
func merge(dst, base, next protoreflect.Message) {
	fields := dst.Descriptor().Fields()
	for i := range fields.Len() {
		switch f := fields.Get(i); {
		case base.Has(f) == next.Has(f) && base.Get(f).Equal(next.Get(f)):
		case isGroup(f):
			group := dst.Mutable(f).Message()
			merge(group, base.Get(f).Message(), next.Get(f).Message())
			if proto.Size(group.Interface()) == 0 {
				dst.Clear(f)
			}
		case next.Has(f):
			dst.Set(f, next.Get(f))
		default:
			dst.Clear(f)
		}
	}
}

// isGroup reports whether f holds settings that change independently. A list, a map,
// a member of a oneof and a duration are each one value.
func isGroup(f protoreflect.FieldDescriptor) bool {
	return f.Message() != nil && f.Cardinality() != protoreflect.Repeated && f.ContainingOneof() == nil &&
		f.Message().FullName() != "google.protobuf.Duration"
}
