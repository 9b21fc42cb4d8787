package legacy

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// move describes a field that has a different path in the current schema. A path that passes through a
// list refers to the list's first element.
type move struct{ old, current string }

// movesOf lists the moved fields of an old message. All other fields are matched by name.
func movesOf(message protoreflect.Name) []move {
	switch message {
	case "TaskSpec":
		return []move{
			{"container", "containers"},
			{"container.hostname", "hostname"},
			{"container.hosts", "hosts"},
			{"container.dns", "dns"},
			{"container.sysctls", "sysctls"},
		}
	case "TaskStatus":
		return []move{{"container", "containers"}}
	case "Service", "SpecRecord", "SetUpdateStatus":
		return []move{{"spec.task.force_update", "restarts"}, {"spec.task.placement.platforms", "images.platforms"}}
	case "Task":
		return []move{{"spec.force_update", "restarts"}, {"spec.placement.platforms", "images.platforms"}, {"addresses", "attachments.addresses"}}
	case "Peer":
		return []move{{"addresses", "attachments.addresses"}}
	case "Settings":
		return []move{{"ingress_subnets", "networks.subnets"}}
	case "CreateServiceRequest":
		return []move{{"spec.task.placement.platforms", "platforms"}}
	case "SubscribeLogsRequest":
		return []move{{"follow", "options.follow"}, {"tail", "options.tail"}, {"since", "options.since"}, {"until", "options.until"}}
	case "RemoveImageResponse":
		return []move{{"removed", "untagged"}}
	case "LocalImage":
		return []move{{"created_at", "created_at.seconds"}}
	}
	return nil
}

// upgrade translates an old message into dst, and returns dst.
func upgrade[M proto.Message](dst M, old protoreflect.Message) M {
	translate(dst.ProtoReflect(), old, true)
	return dst
}

// downgrade translates a current message into an old one. It appends to the lists of dst,
// omits the fields that the old schema does not have, and may modify current.
func downgrade(dst protoreflect.Message, current proto.Message) {
	translate(dst, current.ProtoReflect(), false)
}

// translate copies src to dst. up is true if src is the old message.
func translate(dst, src protoreflect.Message, up bool) {
	old := src
	if !up {
		old = dst
		flatten(src.Interface())
	}
	moves := movesOf(old.Descriptor().Name())
	for field := range src.Range {
		into := dst.Descriptor().Fields().ByName(field.Name())
		if into != nil && !slices.ContainsFunc(moves, func(m move) bool { return m.old == string(field.Name()) }) {
			copyField(dst, into, src, field, up)
		}
	}
	for _, m := range moves {
		from, to := m.old, m.current
		if !up {
			from, to = to, from
		}
		if parent, field := find(src, from); parent.Has(field) {
			target, into := create(dst, to)
			copyField(target, into, parent, field, up)
		}
	}
	if up {
		complete(dst.Interface())
	}
}

// copyField copies one field. When it copies a list to a singular field, it uses the first element.
func copyField(dst protoreflect.Message, into protoreflect.FieldDescriptor, src protoreflect.Message, field protoreflect.FieldDescriptor, up bool) {
	if field.IsMap() { // all maps of the old schema contain strings
		for key, v := range src.Get(field).Map().Range {
			dst.Mutable(into).Map().Set(key, v)
		}
		return
	}
	for _, v := range values(src, field) {
		switch {
		case into.IsList() && into.Message() != nil:
			translate(dst.Mutable(into).List().AppendMutable().Message(), v.Message(), up)
		case into.IsList():
			dst.Mutable(into).List().Append(scalar(field, into, v, up))
		case into.Message() != nil:
			translate(dst.Mutable(into).Message(), v.Message(), up)
			return
		default:
			dst.Set(into, scalar(field, into, v, up))
		}
	}
}

// values returns the elements of a list, or the value of a singular field.
func values(m protoreflect.Message, field protoreflect.FieldDescriptor) (all []protoreflect.Value) {
	if !field.IsList() {
		return []protoreflect.Value{m.Get(field)}
	}
	for list, i := m.Get(field).List(), 0; i < list.Len(); i++ {
		all = append(all, list.Get(i))
	}
	return all
}

// find returns the last field of a dotted path and the message that contains that field. The message is
// empty if the path is not populated.
func find(m protoreflect.Message, path string) (protoreflect.Message, protoreflect.FieldDescriptor) {
	name, rest, nested := strings.Cut(path, ".")
	field := m.Descriptor().Fields().ByName(protoreflect.Name(name))
	switch {
	case !nested:
		return m, field
	case field.IsList() && !m.Has(field):
		return find(m.NewField(field).List().NewElement().Message(), rest)
	}
	return find(values(m, field)[0].Message(), rest)
}

// create is like find, but populates the messages on the path.
func create(m protoreflect.Message, path string) (protoreflect.Message, protoreflect.FieldDescriptor) {
	name, rest, nested := strings.Cut(path, ".")
	field := m.Descriptor().Fields().ByName(protoreflect.Name(name))
	switch {
	case !nested:
		return m, field
	case !field.IsList():
		return create(m.Mutable(field).Message(), rest)
	case !m.Has(field):
		m.Mutable(field).List().AppendMutable()
	}
	return create(m.Get(field).List().Get(0).Message(), rest)
}
