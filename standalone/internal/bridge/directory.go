package bridge

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/muster/muster/ingress/dns/names"
)

// directory holds the resolver's entries for all sandboxes. A sandbox describes one container's network namespace.
type directory struct {
	networks map[string]names.Network
	services map[names.Key]names.Service
	clients  map[string]names.Client
	// confined is set if no query is forwarded.
	confined bool
}

func (d *directory) denyEgress(deny bool) {
	d.confined = deny
	for id, c := range d.clients {
		c.Internal = c.Internal || deny
		d.clients[id] = c
	}
}

// planDirectory returns the entries for the sandboxes.
func planDirectory(sandboxes map[string]*sandbox) *directory {
	d := &directory{networks: make(map[string]names.Network), services: make(map[names.Key]names.Service), clients: make(map[string]names.Client)}
	byName := make(map[string]*sandbox, 2*len(sandboxes))
	for _, s := range sandboxes {
		byName[s.name], byName[s.id] = s, s
	}
	for _, s := range sandboxes {
		// DNS servers that the container specifies are queried from the container's namespace, so they work even in an
		// internal network.
		c := names.Client{ID: s.id, Source: names.Standalone, Netns: s.netns, Upstreams: s.upstreams, Internal: s.external() == nil && len(s.upstreams) == 0}
		for _, e := range s.endpoints {
			c.Networks = append(c.Networks, e.network.resolverID())
			c.Hosts = append(c.Hosts, linkedHosts(e, byName)...)
			if !e.isOverlay() { // skip cluster networks, because the worker provides their DNS names
				d.addEndpoint(s, e)
			}
		}
		d.clients[s.id] = c
	}
	return d
}

func (d *directory) addEndpoint(s *sandbox, e *endpoint) {
	n := names.Network{ID: e.network.resolverID(), Source: names.Standalone}
	for _, sub := range e.network.subnets {
		n.Subnets = append(n.Subnets, sub.prefix)
	}
	d.networks[n.ID] = n
	all := s.dnsNames(e)
	if len(all) == 0 {
		return
	}
	// As in Docker, every name also exists as NAME.NETWORK, and a reverse lookup returns that form. The short name is
	// an alias, so it resolves to all containers that have that name.
	domain := "." + e.network.name
	for _, name := range all[1:] {
		all = append(all, name+domain)
	}
	key := names.Key{Network: n.ID, Name: s.name + domain}
	d.services[key] = names.Service{Key: key, Aliases: all, Endpoints: []names.Endpoint{{Addrs: e.hostAddrs()}}}
}

// linkedHosts returns the names that an endpoint's links add. A link adds no name if its target container is not
// running in the network.
func linkedHosts(e *endpoint, byName map[string]*sandbox) (hosts []names.Host) {
	for _, link := range e.links {
		name, alias, _ := strings.Cut(link, ":")
		// Strip the prefixes, because Engine API clients may send the form /NAME:/CONTAINER/ALIAS.
		name, alias = strings.TrimPrefix(name, "/"), alias[strings.LastIndex(alias, "/")+1:]
		target := byName[name]
		if target == nil || target.isLease() || target.in(e.network.id) == nil {
			continue
		}
		visible := []string{cmp.Or(alias, name)}
		if e.network.isDefault() {
			visible = append(visible, target.name, cmp.Or(target.hostname, target.shortID()))
		}
		for _, host := range visible {
			hosts = append(hosts, names.Host{Name: host, Addrs: target.in(e.network.id).hostAddrs()})
		}
	}
	return hosts
}

// since returns the update that turns an earlier directory into d. If earlier is nil, the update contains all entries
// and has Whole set.
func (d *directory) since(earlier *directory) (u names.Update) {
	if u.Whole = earlier == nil; u.Whole {
		earlier = &directory{}
	}
	u.Networks, u.GoneNetworks = changes(earlier.networks, d.networks)
	u.Services, u.GoneServices = changes(earlier.services, d.services)
	u.Clients, u.GoneClients = changes(earlier.clients, d.clients)
	return u
}

// changes returns the values that are new or different, and the keys that are gone.
func changes[K comparable, V any](before, after map[K]V) (changed []V, gone []K) {
	for key, v := range after {
		if !reflect.DeepEqual(before[key], v) {
			changed = append(changed, v)
		}
	}
	return changed, slices.DeleteFunc(slices.Collect(maps.Keys(before)), func(key K) bool {
		_, stays := after[key]
		return stays
	})
}
