package text

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/blkiodev"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/internal/diff"
)

// Change is one field that differs. An empty From means that the field was added. An empty To means
// that it was removed.
type Change struct {
	// Field is its path: "TaskTemplate.ContainerSpec.Image".
	Field    string
	From, To string
}

// Diff lists the differences between two specs, sorted by path.
func Diff(from, to docker.ServiceSpec) []Change {
	a, b := flatten(from), flatten(to)
	paths := diff.Changed(diff.Sorted(a), diff.Sorted(b), func(x, y string) bool { return x == y })
	slices.Sort(paths)
	var changes []Change
	for _, p := range paths {
		changes = append(changes, Change{p, a[p], b[p]})
	}
	return changes
}

// flatten maps the path of every set field to its text. A list counts as one value, because its elements have
// no names. The exception is the list of containers.
func flatten(s docker.ServiceSpec) map[string]string {
	leaves := make(map[string]string)
	var visit func(path string, v reflect.Value)
	visit = func(path string, v reflect.Value) {
		if v.IsZero() {
			return
		}
		if d, ok := reflect.TypeAssert[time.Duration](v); ok {
			leaves[path] = d.String()
			return
		}
		switch v.Kind() {
		case reflect.Pointer:
			if v.Elem().Kind() == reflect.Struct {
				visit(path, v.Elem())
			} else {
				leaves[path] = fmt.Sprint(v.Elem().Interface()) // including an explicit zero
			}
		case reflect.Struct:
			for i := range v.NumField() {
				name := "." + v.Type().Field(i).Name
				if v.Type().Field(i).Anonymous {
					name = "" // embedded fields belong to the outer struct
				}
				visit(strings.TrimPrefix(path+name, "."), v.Field(i))
			}
		case reflect.Map:
			for _, k := range v.MapKeys() {
				leaves[path+"."+k.String()] = fmt.Sprintf("%q", v.MapIndex(k).String())
			}
		case reflect.Slice:
			if v.Len() > 0 {
				leaves[path] = list(v)
			}
		case reflect.String:
			leaves[path] = v.String()
		default:
			leaves[path] = fmt.Sprint(v.Interface())
		}
	}
	visit("", reflect.ValueOf(s))
	for _, c := range s.TaskTemplate.Containers {
		visit("TaskTemplate.Containers."+c.Name, reflect.ValueOf(c))
	}
	return leaves
}

// genericText formats a generic resource reservation, which is always an amount.
func genericText(r swarm.GenericResource) string {
	return fmt.Sprintf("%s=%d", r.DiscreteResourceSpec.Kind, r.DiscreteResourceSpec.Value)
}

// list formats a list's elements. Ports use their familiar notation.
func list(v reflect.Value) string {
	texts := make([]string, v.Len())
	for i := range texts {
		switch e := v.Index(i).Interface().(type) {
		case string, netip.Addr:
			texts[i] = fmt.Sprintf("%q", e)
		case docker.Container:
			texts[i] = e.Name
		case docker.HookCommand:
			texts[i] = hookText(e)
		case docker.PortConfig:
			texts[i] = portText(e)
		case docker.NetworkAttachment:
			texts[i] = networkText(e)
		case docker.SecretReference:
			texts[i] = secretText(e)
		case docker.ConfigReference:
			texts[i] = configText(e)
		case mount.Mount:
			texts[i] = mountText(e)
		case docker.SecurityOpt:
			texts[i] = securityText(e)
		case container.DeviceMapping:
			texts[i] = deviceText(e)
		case blkiodev.ThrottleDevice:
			texts[i] = rateText(e)
		case swarm.PlacementPreference:
			texts[i] = "spread=" + e.Spread.SpreadDescriptor
		case swarm.GenericResource:
			texts[i] = genericText(e)
		default:
			texts[i] = fmt.Sprintf("%+v", e)
		}
	}
	return "[" + strings.Join(texts, " ") + "]"
}
