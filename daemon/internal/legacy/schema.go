package legacy

import (
	_ "embed"
	"fmt"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

//go:embed schema.binpb
var descriptorSet string

// schema is the old release's protobuf schema. It is parsed on first use. It is never registered
// globally, because its names conflict with the current schema.
var schema = sync.OnceValue(func() *protoregistry.Files {
	var set descriptorpb.FileDescriptorSet
	if err := proto.Unmarshal([]byte(descriptorSet), &set); err != nil {
		panic(err) // cannot happen: the descriptor set is embedded in the binary
	}
	files, err := protodesc.NewFiles(&set)
	if err != nil {
		panic(err)
	}
	return files
})

// newOld returns an empty message of the old schema.
func newOld(name protoreflect.FullName) *dynamicpb.Message {
	d, _ := schema().FindDescriptorByName(name)
	message, ok := d.(protoreflect.MessageDescriptor)
	if !ok {
		panic(fmt.Sprintf("release %s has no message %s", release, name))
	}
	return dynamicpb.NewMessage(message)
}

// decodeOld parses a message of the old schema.
func decodeOld(name protoreflect.FullName, data []byte) (*dynamicpb.Message, error) {
	m := newOld(name)
	return m, proto.Unmarshal(data, m)
}

// get returns the value at a dotted path of field names, or the field's default.
func get(m protoreflect.Message, path string) protoreflect.Value {
	parent, field := find(m, path)
	return parent.Get(field)
}

// stringList returns the repeated string field at a path.
func stringList(m protoreflect.Message, path string) (all []string) {
	for _, v := range values(find(m, path)) {
		all = append(all, v.String())
	}
	return all
}
