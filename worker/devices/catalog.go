// Package devices discovers a node's devices in /dev and in CDI specs. It adds CDI devices, and the
// devices that a task has reserved, to containers.
package devices

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"

	"tags.cncf.io/container-device-interface/pkg/cdi"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/device"
	"github.com/muster/muster/proto/resource"
)

// Catalog provides the node's CDI specs. They are read on each use, because vendor tools regenerate
// them when drivers change. The zero value has no specs.
type Catalog struct {
	// Dirs contain the specs. A later directory overrides an earlier one.
	Dirs []string
}

func (c Catalog) read() *cdi.Cache {
	cache, _ := cdi.NewCache(cdi.WithSpecDirs(c.Dirs...), cdi.WithAutoRefresh(false)) // documented never to fail
	return cache
}

// Check returns the errors of invalid specs. Valid specs are still used.
func (c Catalog) Check(context.Context) error {
	var errs []error
	bySpec := c.read().GetErrors()
	for _, path := range slices.Sorted(maps.Keys(bySpec)) { // stable order, so that the error text does not change
		errs = append(errs, bySpec[path]...)
	}
	return errors.Join(errs...)
}

// Describe returns the node's devices, for NodeDescription.devices, and its generic resources. The generic
// resources are the given ones, plus one for each kind of CDI device. A kind is omitted if
// resource.CheckOffer rejects it.
func (c Catalog) Describe(given []*clusterpb.GenericResource) (names []string, offer []*clusterpb.GenericResource) {
	cache := c.read()
	names = slices.Concat(paths(os.DirFS("/")), cache.ListDevices())
	slices.Sort(names)
	offer = slices.Clip(given)
	byKind := reservable(cache)
	for _, kind := range slices.Sorted(maps.Keys(byKind)) {
		if offer = append(offer, &clusterpb.GenericResource{Kind: kind, Names: byKind[kind]}); resource.CheckOffer(offer) != nil {
			offer = offer[:len(offer)-1]
		}
	}
	return names, offer
}

// reservable returns one name for each CDI device, by kind. NVIDIA's specs list each GPU three times: by
// index, by UUID and as part of "all". Each GPU must be counted only once.
func reservable(cache *cdi.Cache) map[string][]string {
	byKind, seen := make(map[string][]string), make(map[string]bool)
	for _, name := range cache.ListDevices() {
		d := cache.GetDevice(name)
		var files []string
		for _, n := range d.ContainerEdits.DeviceNodes {
			files = append(files, cmp.Or(n.HostPath, n.Path))
		}
		slices.Sort(files)
		kind := d.GetSpec().Kind
		identity := kind + " " + cmp.Or(strings.Join(files, " "), name)
		if d.Name != device.All && !seen[identity] {
			seen[identity], byKind[kind] = true, append(byKind[kind], d.Name)
		}
	}
	return byKind
}
