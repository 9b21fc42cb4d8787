package worker

import (
	"maps"
	"reflect"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/ingress/dns/names"
)

// since returns the changes since an earlier directory, or nil if there are none. If earlier is
// nil, it returns a complete update.
func (d *directory) since(earlier *directory) *names.Update {
	u := &names.Update{Whole: earlier == nil}
	if earlier == nil {
		earlier = &directory{}
	}
	networks, goneNetworks := changes(earlier.networks, d.networks, equalMessages)
	for _, n := range networks {
		u.Networks = append(u.Networks, names.Network{ID: n.GetId(), Name: n.GetName(), Subnets: parsePrefixes(n.GetSubnets())})
	}
	u.GoneNetworks = goneNetworks
	u.Clients, u.GoneClients = changes(earlier.clients, d.clients, func(a, b names.Client) bool { return reflect.DeepEqual(a, b) })
	for key := range d.changedKeys(earlier) {
		before, now := earlier.service(key), d.service(key)
		// Remove the old record if the service is gone or has a new name. The name changes when a standalone container
		// is renamed.
		if before != nil && (now == nil || now.GetName() != before.GetName()) {
			u.GoneServices = append(u.GoneServices, serviceKeyOf(before.MeshService))
		}
		if now != nil && (before == nil || !equalMessages(before.MeshService, now.MeshService) || !maps.Equal(before.avoided, now.avoided)) {
			u.Services = append(u.Services, resolverService(now))
		}
	}
	if !u.Whole && len(u.Networks)+len(u.Services)+len(u.Clients)+len(u.GoneNetworks)+len(u.GoneServices)+len(u.GoneClients) == 0 {
		return nil
	}
	return u
}

// changedKeys returns the keys of the services whose records may differ from their records in the earlier directory.
func (d *directory) changedKeys(earlier *directory) map[string]bool {
	keys := make(map[string]bool)
	for _, serving := range []map[string]*service{d.serving, earlier.serving} {
		for key := range serving {
			keys[key] = true
		}
	}
	for _, key := range d.services.Since(earlier.services) {
		keys[key] = true
	}
	if !maps.Equal(d.used, earlier.used) || !maps.Equal(d.stacks, earlier.stacks) {
		for key, s := range d.services.All() {
			if d.needs(s) != earlier.needs(s) {
				keys[key] = true
			}
		}
	}
	return keys
}

// equalMessages reports whether two messages from managers are equal. In most calls, both arguments are the
// same pointer.
func equalMessages[M interface {
	comparable
	proto.Message
}](a, b M) bool {
	return a == b || proto.Equal(a, b)
}

// changes returns the new or changed values, and the keys of the removed ones.
func changes[K comparable, V any](before, now map[K]V, same func(a, b V) bool) (changed []V, gone []K) {
	for k, v := range now {
		if old, ok := before[k]; !ok || !same(old, v) {
			changed = append(changed, v)
		}
	}
	for k := range before {
		if _, ok := now[k]; !ok {
			gone = append(gone, k)
		}
	}
	return changed, gone
}
