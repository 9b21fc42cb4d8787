package runspec

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/network"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/goldentest"
)

// noEffect lists the fields that the conversion may leave out of the spec, with the reason.
var noEffect = map[string]string{
	".AttachStdin": "for clients", ".AttachStdout": "for clients", ".AttachStderr": "for clients", ".HostConfig.ContainerIDFile": "for clients",
	".OnBuild": "for builds", ".Shell": "for builds", ".ArgsEscaped": "for Windows",
	".Name": "repeats a parameter", ".Platform": "repeats a parameter", ".AuthConfig": "create does not pull",

	"endpoint.NetworkID": "state", "endpoint.EndpointID": "state", "endpoint.DNSNames": "state",
	"endpoint.Gateway": "state", "endpoint.IPAddress": "state", "endpoint.IPPrefixLen": "state",
	"endpoint.IPv6Gateway": "state", "endpoint.GlobalIPv6Address": "state", "endpoint.GlobalIPv6PrefixLen": "state",
}

// TestEveryFieldHasAVerdict sets each field of a request in turn. Setting a field must change the spec, or cause an
// error or a warning. If a new version of Docker's types adds a field, this test therefore fails until the field is
// handled. The tests of convert/docker/decode cover the fields within Mounts.
func TestEveryFieldHasAVerdict(t *testing.T) {
	var (
		request  Request
		endpoint network.EndpointSettings
		report   strings.Builder
	)
	convert := func() (proto.Message, string) {
		r := request
		r.Image += "busybox"
		if r.NetworkingConfig.EndpointsConfig == nil {
			r.NetworkingConfig.EndpointsConfig = map[string]*network.EndpointSettings{"front": &endpoint}
		}
		if r.HostConfig.NetworkMode != "" {
			r.NetworkingConfig.EndpointsConfig = nil
		}
		spec, warnings, err := Convert(r)
		if err != nil {
			return nil, "rejected: " + err.Error()
		}
		spec.DockerConfig = nil
		return proto.Clone(spec), strings.Join(warnings, " ")
	}
	before, _ := convert()
	visit := func(path string) {
		switch after, message := convert(); {
		case message != "":
			fmt.Fprintf(&report, "%s\n\t%s\n", path, message)
		case proto.Equal(before, after) != (noEffect[path] != ""):
			t.Errorf("%s: either convert it or list it in noEffect", path)
		}
	}
	eachField(reflect.ValueOf(&request).Elem(), "", visit)
	eachField(reflect.ValueOf(&endpoint).Elem(), "endpoint", visit)
	goldentest.Compare(t, "fields.txt", report.String())
}

// eachField visits the fields of the struct v and of its nested structs. During a visit, only that field is set.
func eachField(v reflect.Value, path string, visit func(string)) {
	for _, field := range reflect.VisibleFields(v.Type()) {
		value, name := v.FieldByIndex(field.Index), path+"."+field.Name
		if field.Anonymous {
			continue
		}
		if value.Kind() == reflect.Pointer && isPlainStruct(value.Type().Elem()) {
			value.Set(reflect.New(value.Type().Elem()))
		}
		if inner := reflect.Indirect(value); inner.IsValid() && isPlainStruct(inner.Type()) {
			eachField(inner, name, visit)
		} else {
			fill(value)
			visit(name)
		}
		value.SetZero()
	}
}

func isPlainStruct(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && !slices.Contains([]reflect.Type{reflect.TypeFor[netip.Addr](), reflect.TypeFor[network.Port]()}, t)
}

func fill(v reflect.Value) {
	switch kind := v.Kind(); {
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem())
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	case kind == reflect.Array:
		fill(v.Index(0))
	case kind == reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fill(key)
		fill(value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case isPlainStruct(v.Type()):
		for _, field := range v.Fields() {
			fill(field)
		}
	case kind == reflect.String:
		v.SetString("/7")
	default:
		for _, sample := range []any{true, 7, netip.MustParseAddr("10.7.0.7"), network.MustParsePort("7")} {
			if s := reflect.ValueOf(sample); s.CanConvert(v.Type()) {
				v.Set(s.Convert(v.Type()))
			}
		}
	}
}
