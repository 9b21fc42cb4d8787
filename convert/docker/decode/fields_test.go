package decode

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/volume"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/goldentest"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
)

// noEffect lists the fields that a conversion may ignore, by path suffix.
var noEffect = map[string]string{
	".SecretID":               "the handler checks it and fills in the name",
	".ConfigID":               "the handler checks it and fills in the name",
	".ForceUpdate":            "a new service has no tasks to replace",
	".SELinuxContext.Disable": "containers get no labels anyway",
	".Ports.Name":             "it only reads back, as in Docker",
	".IPAM.Options":           "they only read back, as with Docker's default driver",
	".CheckDuplicate":         "names are always unique",
}

// TestEveryFieldIsHandled sets each field of Docker's requests in turn. Setting a field must either change the
// result or cause an error or warning that names the field. If a new version of Docker's types adds a field, this
// test therefore fails until the field is handled.
func TestEveryFieldIsHandled(t *testing.T) {
	report := slices.Concat(
		probe(t, "service", func(s ServiceSpec) (*controlpb.CreateServiceRequest, []string, error) {
			typeMounts(orZero(s.TaskTemplate.ContainerSpec).Mounts)
			r, warnings, err := CreateService(s)
			r.DockerForm = nil // ignored, because setting any field changes it
			return r, warnings, err
		}),
		probe(t, "secret", withoutWarnings(func(s swarm.SecretSpec) (*controlpb.CreateFileRequest, error) { return CreateFile(file.Secret, s) })),
		probe(t, "network", withoutWarnings(NetworkSpec)),
		probe(t, "connect", withoutWarnings(ConnectTask)),
		probe(t, "volume", withoutWarnings(func(v volume.CreateRequest) (*controlpb.CreateVolumeRequest, error) {
			r, err := CreateVolume(v)
			r.DockerForm = nil
			return r, err
		})),
	)
	goldentest.Compare(t, "fields.txt", strings.Join(report, ""))
}

func TestConfigHasOnlyFieldsOfSecret(t *testing.T) {
	for field := range reflect.TypeFor[swarm.ConfigSpec]().Fields() {
		if same, _ := reflect.TypeFor[swarm.SecretSpec]().FieldByName(field.Name); same.Type != field.Type {
			t.Errorf("secrets have no counterpart of the config field %s", field.Name)
		}
	}
}

func withoutWarnings[T, M any](convert func(T) (M, error)) func(T) (M, []string, error) {
	return func(v T) (M, []string, error) {
		m, err := convert(v)
		return m, nil, err
	}
}

// typeMounts sets each mount's type to match its options.
func typeMounts(list []mount.Mount) {
	for i, m := range list {
		for kind, is := range map[mount.Type]bool{
			mount.TypeVolume: m.VolumeOptions != nil, mount.TypeTmpfs: m.TmpfsOptions != nil, mount.TypeImage: m.ImageOptions != nil,
		} {
			if is {
				list[i].Type = kind
			}
		}
	}
}

// probe returns a line for each field of T that caused an error or warning.
func probe[T any, M proto.Message](t *testing.T, name string, convert func(T) (M, []string, error)) (report []string) {
	t.Helper()
	var request T
	eachField(reflect.ValueOf(&request).Elem(), name, func(path string, field reflect.Value) {
		before, _, _ := convert(request)
		before = proto.CloneOf(before)
		fill(field)
		after, warnings, err := convert(request)
		output := strings.Join(warnings, "")
		if err != nil {
			output = strings.TrimSuffix(err.Error(), ": "+errdefs.ErrInvalidArgument.Error())
		}
		subject, _, _ := strings.Cut(output, ":")
		switch {
		case output != "" && strings.Contains(path, subject):
			report = append(report, fmt.Sprintf("%s\n\t%s\n", path, output))
		case proto.Equal(before, after):
			for suffix := range noEffect {
				if strings.HasSuffix(path, suffix) {
					return
				}
			}
			t.Errorf("%s is ignored (%s)", path, output)
		}
	})
	return report
}

// eachField visits the leaf fields of v. During a visit, only the path to that field is set.
func eachField(v reflect.Value, path string, visit func(string, reflect.Value)) {
	defer v.SetZero()
	switch {
	case !hasFields(v.Type()):
		visit(path, v)
	case v.Kind() == reflect.Struct:
		for field, value := range v.Fields() {
			if field.Anonymous {
				eachField(value, path, visit)
			} else {
				eachField(value, path+"."+field.Name, visit)
			}
		}
	default:
		eachField(allocate(v), path, visit)
	}
}

func hasFields(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		return hasFields(t.Elem())
	}
	return t.Kind() == reflect.Struct && t.NumField() > 0 && t.PkgPath() != "net/netip"
}

// allocate allocates one element for a pointer or slice and returns the element.
func allocate(v reflect.Value) reflect.Value {
	if v.Kind() == reflect.Pointer {
		v.Set(reflect.New(v.Type().Elem()))
		return v.Elem()
	}
	v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	return v.Index(0)
}

func fill(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Slice:
		fill(allocate(v))
	case reflect.Map:
		value := reflect.New(v.Type().Elem()).Elem()
		fill(value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf("key"), value)
	case reflect.String:
		v.SetString("7")
	default:
		for _, sample := range []any{true, 7, netip.MustParseAddr("10.7.0.7"), netip.MustParsePrefix("10.7.0.0/24")} {
			if s := reflect.ValueOf(sample); s.CanConvert(v.Type()) {
				v.Set(s.Convert(v.Type()))
			}
		}
	}
}
