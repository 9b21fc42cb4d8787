package format

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	callpb "github.com/muster/muster/proto/call/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/schedule"
)

// Check returns [Require]'s error if m populates a field, at any depth, that is newer than the
// cluster's format. It skips the check if the cluster has the newest format.
func Check(c *clusterpb.Cluster, m proto.Message) (err error) {
	if Of(c) < Newest {
		eachNewer(m.ProtoReflect(), Of(c), func(_ protoreflect.Message, f protoreflect.FieldDescriptor, needed uint32) {
			feature := string(f.Name())
			if since(f) < needed {
				feature = "this " + feature // the cluster's format supports the field, but not this value
			}
			err = Require(c, needed, feature)
		})
	}
	return err
}

// Strip returns m, or a copy of it without the fields that [Check] rejects.
func Strip[M proto.Message](c *clusterpb.Cluster, m M) M {
	if Check(c, m) == nil {
		return m
	}
	m = proto.CloneOf(m)
	eachNewer(m.ProtoReflect(), Of(c), func(in protoreflect.Message, f protoreflect.FieldDescriptor, _ uint32) { in.Clear(f) })
	return m
}

// eachNewer visits the populated fields in m that need a newer format than the given one.
func eachNewer(m protoreflect.Message, have uint32, visit func(in protoreflect.Message, f protoreflect.FieldDescriptor, needed uint32)) {
	for f, v := range m.Range {
		needed := since(f)
		if needed <= have {
			for _, element := range elements(f, v) {
				switch e := element.Interface().(type) {
				case protoreflect.Message:
					eachNewer(e, have, visit)
				case protoreflect.EnumNumber:
					needed = max(needed, since(elementType(f).Enum().Values().ByNumber(e)))
				case string:
					// A schedule with the unit d needs format 3, because an older leader could not parse that unit.
					if f.Name() == "schedule" && schedule.HasDays(e) {
						needed = max(needed, Third)
					}
				}
			}
		}
		if needed > have {
			visit(m, f, needed)
		}
	}
}

// elements returns the values of a list or a map, or else the one value of the field.
func elements(f protoreflect.FieldDescriptor, v protoreflect.Value) (all []protoreflect.Value) {
	switch {
	case f.IsList():
		for i := range v.List().Len() {
			all = append(all, v.List().Get(i))
		}
	case f.IsMap():
		for _, each := range v.Map().Range {
			all = append(all, each)
		}
	default:
		all = append(all, v)
	}
	return all
}

func elementType(f protoreflect.FieldDescriptor) protoreflect.FieldDescriptor {
	if f.IsMap() {
		return f.MapValue()
	}
	return f
}

// since returns the format that a field or enum value declares, or 0.
func since(d protoreflect.Descriptor) (n uint32) {
	switch d.(type) {
	case protoreflect.FieldDescriptor:
		n, _ = proto.GetExtension(d.Options(), callpb.E_Since).(uint32)
	case protoreflect.EnumValueDescriptor:
		n, _ = proto.GetExtension(d.Options(), callpb.E_ValueSince).(uint32)
	}
	return n
}
