package credential

import (
	"cmp"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Redact returns m without the fields marked debug_redact, at any depth. It returns m itself if no
// such field is set. It never modifies m, because state objects are shared.
func Redact[M proto.Message](m M) M {
	if !m.ProtoReflect().IsValid() || !visit(m.ProtoReflect(), stopAtFirst) {
		return m
	}
	clone := proto.CloneOf(m)
	visit(clone.ProtoReflect(), clearField)
	return clone
}

// stopAtFirst is a callback for visit that stops at the first secret.
func stopAtFirst(protoreflect.Message, protoreflect.FieldDescriptor) (stop bool) { return true }

// clearField is a callback for visit that clears each secret.
func clearField(m protoreflect.Message, f protoreflect.FieldDescriptor) (stop bool) {
	m.Clear(f)
	return false
}

// visit calls the callback for every secret field that is set in m, and stops when the callback returns true.
func visit(m protoreflect.Message, do func(protoreflect.Message, protoreflect.FieldDescriptor) bool) (stopped bool) {
	for _, f := range secretFields(m.Descriptor()) {
		switch {
		case !m.Has(f):
		case IsSecret(f):
			stopped = do(m, f)
		case f.IsMap():
			m.Get(f).Map().Range(func(_ protoreflect.MapKey, v protoreflect.Value) bool {
				stopped = visit(v.Message(), do)
				return !stopped
			})
		case f.IsList():
			for list, i := m.Get(f).List(), 0; i < list.Len() && !stopped; i++ {
				stopped = visit(list.Get(i).Message(), do)
			}
		default:
			stopped = visit(m.Get(f).Message(), do)
		}
		if stopped {
			return true
		}
	}
	return false
}

// IsSecret reports whether a field is redacted for all readers.
func IsSecret(f protoreflect.FieldDescriptor) bool {
	options, ok := f.Options().(*descriptorpb.FieldOptions)
	return ok && options.GetDebugRedact()
}

// secretFieldCache caches, by message type, the fields that are or can contain secrets. The cache keeps redaction fast:
// a list may have 100,000 messages, and most message types have no such fields.
var secretFieldCache sync.Map //nolint:gochecknoglobals // cache that depends only on the message types

func secretFields(d protoreflect.MessageDescriptor) []protoreflect.FieldDescriptor {
	if known, ok := secretFieldCache.Load(d); ok {
		return known.([]protoreflect.FieldDescriptor) //nolint:forcetypeassert // only this type is stored
	}
	var list []protoreflect.FieldDescriptor
	for i := range d.Fields().Len() {
		if f := d.Fields().Get(i); IsSecret(f) || canContainSecret(messageOf(f), map[protoreflect.MessageDescriptor]bool{}) {
			list = append(list, f)
		}
	}
	secretFieldCache.Store(d, list)
	return list
}

// canContainSecret reports whether a message of type d can contain a secret. Types may be recursive,
// so seen records the visited ones.
func canContainSecret(d protoreflect.MessageDescriptor, seen map[protoreflect.MessageDescriptor]bool) bool {
	if d == nil || seen[d] {
		return false
	}
	seen[d] = true
	for i := range d.Fields().Len() {
		if f := d.Fields().Get(i); IsSecret(f) || canContainSecret(messageOf(f), seen) {
			return true
		}
	}
	return false
}

// messageOf returns the message type of a field or of a map's values, or nil for other fields.
func messageOf(f protoreflect.FieldDescriptor) protoreflect.MessageDescriptor {
	if f.IsMap() {
		return f.MapValue().Message()
	}
	return f.Message()
}

// Keep copies registry credentials from the old spec to the next one. The API redacts credentials, so they are
// missing when a client reads a spec and writes it back. A credential is copied only to a container with the same
// image, because another image may belong to another registry.
func Keep(next, old *clusterpb.ServiceSpec) {
	auth := make(map[string]string) // by image
	for _, c := range old.GetTask().GetContainers() {
		auth[c.GetImage()] = cmp.Or(auth[c.GetImage()], c.GetRegistryAuth())
	}
	for _, c := range next.GetTask().GetContainers() {
		if c.GetRegistryAuth() == "" {
			c.RegistryAuth = auth[c.GetImage()]
		}
	}
}
