package spec

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// TestEscapeSequencesAreRejected checks that terminal escape sequences are rejected in every spec field
// that is not marked as free text, including future fields.
func TestEscapeSequencesAreRejected(t *testing.T) {
	const escape = "x\x1by"
	var fill func(m protoreflect.Message, path string)
	fill = func(m protoreflect.Message, path string) {
		fields := m.Descriptor().Fields()
		for i := range fields.Len() {
			fd, at := fields.Get(i), path+"."+string(fields.Get(i).Name())
			full := valid()
			switch {
			case fd.Kind() == protoreflect.MessageKind && !fd.IsMap() && strings.HasPrefix(string(fd.Message().FullName()), "cluster."):
				fill(newMessageFor(fd), at)
				continue
			case fd.Kind() == protoreflect.StringKind && fd.IsList():
				m.Mutable(fd).List().Append(protoreflect.ValueOfString(escape))
			case fd.Kind() == protoreflect.StringKind:
				m.Set(fd, protoreflect.ValueOfString(escape))
			case fd.IsMap() && fd.MapValue().Kind() == protoreflect.StringKind:
				m.Mutable(fd).Map().Set(protoreflect.ValueOfString(escape).MapKey(), protoreflect.ValueOfString("1"))
			default:
				continue
			}
			err := validateStrings(embedInSpec(full, m))
			if rejected := err != nil; rejected == (isFreeText(fd) && !fd.IsMap()) {
				t.Errorf("%s with %q: %v", at, escape, err)
			}
			m.Clear(fd)
		}
	}
	fill((&clusterpb.ServiceSpec{}).ProtoReflect(), "")
}

// newMessageFor returns an empty message for a field.
func newMessageFor(fd protoreflect.FieldDescriptor) protoreflect.Message {
	mt, err := protoregistry.GlobalTypes.FindMessageByName(fd.Message().FullName())
	if err != nil {
		panic(err)
	}
	return mt.New()
}

// embedInSpec stores m in the spec field of its type, if there is one.
func embedInSpec(s *clusterpb.ServiceSpec, m protoreflect.Message) *clusterpb.ServiceSpec {
	switch m := m.Interface().(type) {
	case *clusterpb.ServiceSpec:
		return m
	case *clusterpb.TaskSpec:
		s.Task = m
	case *clusterpb.ContainerSpec:
		s.Task.Containers[0] = m
	case *clusterpb.HealthCheck:
		s.Task.Containers[0].Health = m
	case *clusterpb.DNSConfig:
		s.Task.Dns = m
	case *clusterpb.Device:
		s.Task.Containers[0].Devices = append(s.Task.Containers[0].Devices, m)
	case *clusterpb.Resources:
		s.Task.Limits = m
	case *clusterpb.BlockLimit:
		s.Task.Limits = &clusterpb.Resources{Blocks: []*clusterpb.BlockLimit{m}}
	case *clusterpb.LogDriver:
		s.Task.Log = m
	case *clusterpb.AttachmentSpec:
		s.Task.Networks = append(s.Task.Networks, m)
	case *clusterpb.GenericResource:
		s.Task.Reservations = &clusterpb.Resources{Generic: []*clusterpb.GenericResource{m}}
	case *clusterpb.Placement:
		s.Task.Placement = m
	case *clusterpb.FileReference:
		s.Task.Containers[0].Files = append(s.Task.Containers[0].Files, m)
	case *clusterpb.Mount:
		s.Task.Containers[0].Mounts = append(s.Task.Containers[0].Mounts, m)
	case *clusterpb.VolumeMount:
		return embedInSpec(s, (&clusterpb.Mount{Source: &clusterpb.Mount_Volume{Volume: m}}).ProtoReflect())
	case *clusterpb.VolumeSpec:
		return embedInSpec(s, (&clusterpb.VolumeMount{Volume: m}).ProtoReflect())
	case *clusterpb.BindMount:
		return embedInSpec(s, (&clusterpb.Mount{Source: &clusterpb.Mount_Bind{Bind: m}}).ProtoReflect())
	case *clusterpb.TmpfsMount:
		return embedInSpec(s, (&clusterpb.Mount{Source: &clusterpb.Mount_Tmpfs{Tmpfs: m}}).ProtoReflect())
	case *clusterpb.PodMount:
		return embedInSpec(s, (&clusterpb.Mount{Source: &clusterpb.Mount_Pod{Pod: m}}).ProtoReflect())
	case *clusterpb.ImageMount:
		return embedInSpec(s, (&clusterpb.Mount{Source: &clusterpb.Mount_Image{Image: m}}).ProtoReflect())
	case *clusterpb.JobPolicy:
		s.Job = m
	case *clusterpb.Dependency:
		s.DependsOn = append(s.DependsOn, m)
	case *clusterpb.Caller:
		s.AllowFrom = append(s.AllowFrom, m)
	case *clusterpb.Port:
		s.Ports = append(s.Ports, m)
	case *clusterpb.Ulimit:
		s.Task.Containers[0].Ulimits = append(s.Task.Containers[0].Ulimits, m)
	default:
		if !embedAnywhere(s.ProtoReflect(), m.ProtoReflect()) {
			panic(fmt.Sprintf("a spec has no place for %T: add it", m))
		}
	}
	return s
}

// embedAnywhere stores m in the first field of its type below parent, and reports whether there is such a field.
func embedAnywhere(parent, m protoreflect.Message) bool {
	fields := parent.Descriptor().Fields()
	for i := range fields.Len() {
		fd, child := fields.Get(i), m
		if fd.Message() == nil || fd.IsMap() {
			continue
		}
		if fd.Message() != m.Descriptor() {
			if child = newMessageFor(fd); !embedAnywhere(child, m) {
				continue
			}
		}
		if fd.IsList() {
			parent.Mutable(fd).List().Append(protoreflect.ValueOfMessage(child))
		} else {
			parent.Set(fd, protoreflect.ValueOfMessage(child))
		}
		return true
	}
	return false
}
