package names

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"strings"

	iradix "github.com/hashicorp/go-immutable-radix/v2"
)

// Table holds the names for the clients of a node. It is immutable. The cost of deriving a new
// table is proportional to the change.
type Table struct {
	index    uint64
	networks map[string]*network
	clients  *iradix.Tree[*Client]
}

// network holds the names in one network.
type network struct {
	Network
	services *iradix.Tree[*Service]   // by name
	aliases  *iradix.Tree[[]*Service] // by alias
	hosts    *iradix.Tree[[]*Service] // by the hostname of a task
	owners   *iradix.Tree[[]owner]    // by address
}

// owner is the owner of an address: the service itself if virtual is set, otherwise one of its
// endpoints.
type owner struct {
	service *Service
	slot    string
	virtual bool
}

// Empty returns a table without entries.
func Empty() *Table {
	return &Table{networks: make(map[string]*network), clients: iradix.New[*Client]()}
}

// Index returns the index of the last update.
func (t *Table) Index() uint64 { return t.index }

// Clients yields all clients in ID order.
func (t *Table) Clients() iter.Seq[*Client] {
	return func(yield func(*Client) bool) {
		it := t.clients.Root().Iterator()
		for _, c, ok := it.Next(); ok && yield(c); _, c, ok = it.Next() {
		}
	}
}

// Client returns the client with the ID, or nil if there is none.
func (t *Table) Client(id string) *Client {
	c, _ := t.clients.Get([]byte(id))
	return c
}

// Apply returns the table after an update. If a service has no name or is in an unknown network, Apply skips that
// service and reports it in the error. The rest of the update is applied.
func (t *Table) Apply(u *Update) (*Table, error) {
	if u.Whole {
		t = t.only(u.Keep)
	}
	d := draft{table: &Table{index: u.Index, networks: maps.Clone(t.networks)}, clients: t.clients.Txn(), open: make(map[string]*networkDraft)}
	for _, id := range u.GoneClients {
		d.clients.Delete([]byte(id))
	}
	for _, id := range u.GoneNetworks {
		delete(d.table.networks, id)
	}
	for _, n := range u.Networks {
		d.putNetwork(n)
	}
	for _, key := range u.GoneServices {
		if n := d.network(key.Network); n != nil {
			n.remove(normalizeName(key.Name))
		}
	}
	var errs []error
	for _, s := range u.Services {
		n := d.network(s.Network)
		if n == nil || s.Name == "" {
			errs = append(errs, fmt.Errorf("service %q in network %q: there is no such network in the table, or the name is empty", s.Name, s.Network))
			continue
		}
		n.remove(normalizeName(s.Name))
		n.add(&s)
	}
	for _, c := range u.Clients {
		d.clients.Insert([]byte(c.ID), &c)
	}
	return d.commit(), errors.Join(errs...)
}

// only returns a table that contains just the entries of the given sources.
func (t *Table) only(sources []Source) *Table {
	kept := Empty()
	for id, n := range t.networks {
		if slices.Contains(sources, n.Source) {
			kept.networks[id] = n
		}
	}
	for c := range t.Clients() {
		if slices.Contains(sources, c.Source) {
			kept.clients, _, _ = kept.clients.Insert([]byte(c.ID), c)
		}
	}
	return kept
}

// Whole returns the update that builds this table from an empty one.
func (t *Table) Whole() *Update {
	u := &Update{Whole: true, Index: t.index}
	for _, id := range slices.Sorted(maps.Keys(t.networks)) {
		n := t.networks[id]
		u.Networks = append(u.Networks, n.Network)
		it := n.services.Root().Iterator()
		for _, s, ok := it.Next(); ok; _, s, ok = it.Next() {
			u.Services = append(u.Services, *s)
		}
	}
	for c := range t.Clients() {
		u.Clients = append(u.Clients, *c)
	}
	return u
}

// draft is a table under construction.
type draft struct {
	table   *Table
	clients *iradix.Txn[*Client]
	open    map[string]*networkDraft // networks being modified
}

// networkDraft is a network under construction.
type networkDraft struct {
	Network
	services *iradix.Txn[*Service]
	aliases  *iradix.Txn[[]*Service]
	hosts    *iradix.Txn[[]*Service]
	owners   *iradix.Txn[[]owner]
}

func (d *draft) putNetwork(n Network) {
	if d.table.networks[n.ID] == nil {
		d.table.networks[n.ID] = &network{
			services: iradix.New[*Service](), aliases: iradix.New[[]*Service](), hosts: iradix.New[[]*Service](), owners: iradix.New[[]owner](),
		}
	}
	d.network(n.ID).Network = n
}

// network opens a network for changes. It returns nil if the network does not exist.
func (d *draft) network(id string) *networkDraft {
	if o := d.open[id]; o != nil {
		return o
	}
	n := d.table.networks[id]
	if n == nil {
		return nil
	}
	d.open[id] = &networkDraft{Network: n.Network, services: n.services.Txn(), aliases: n.aliases.Txn(), hosts: n.hosts.Txn(), owners: n.owners.Txn()}
	return d.open[id]
}

func (d *draft) commit() *Table {
	for id, o := range d.open {
		d.table.networks[id] = &network{
			Network: o.Network, services: o.services.Commit(), aliases: o.aliases.Commit(), hosts: o.hosts.Commit(), owners: o.owners.Commit(),
		}
	}
	d.table.clients = d.clients.Commit()
	return d.table
}

func (n *networkDraft) add(s *Service) {
	n.services.Insert([]byte(normalizeName(s.Name)), s)
	for _, alias := range aliases(s) {
		addToList(n.aliases, []byte(alias), s)
	}
	for _, host := range hostnames(s) {
		addToList(n.hosts, []byte(host), s)
	}
	for addr, o := range ownedAddrs(s) {
		addToList(n.owners, addr.AsSlice(), o)
	}
}

func (n *networkDraft) remove(name string) {
	s, ok := n.services.Delete([]byte(name))
	if !ok {
		return
	}
	for _, alias := range aliases(s) {
		removeFromList(n.aliases, []byte(alias), func(o *Service) bool { return o == s })
	}
	for _, host := range hostnames(s) {
		removeFromList(n.hosts, []byte(host), func(o *Service) bool { return o == s })
	}
	for addr := range ownedAddrs(s) {
		removeFromList(n.owners, addr.AsSlice(), func(o owner) bool { return o.service == s })
	}
}

// aliases returns a service's aliases without duplicates.
func aliases(s *Service) []string {
	all := make([]string, 0, len(s.Aliases))
	for _, alias := range s.Aliases {
		if alias = normalizeName(alias); alias != "" && !slices.Contains(all, alias) {
			all = append(all, alias)
		}
	}
	return all
}

// hostnames returns the hostnames of a service's tasks without duplicates.
func hostnames(s *Service) (all []string) {
	for e := range s.tasks() {
		if e.Hostname != "" && !s.Balancer {
			all = append(all, normalizeName(e.Hostname))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// tasks yields the service's tasks, ready or not.
func (s *Service) tasks() iter.Seq[Endpoint] {
	return func(yield func(Endpoint) bool) {
		for _, list := range [][]Endpoint{s.Endpoints, s.Unready} {
			for _, e := range list {
				if !yield(e) {
					return
				}
			}
		}
	}
}

// ownedAddrs yields the addresses of a service.
func ownedAddrs(s *Service) iter.Seq2[netip.Addr, owner] {
	return func(yield func(netip.Addr, owner) bool) {
		for _, a := range s.Virtual {
			if !yield(a.Unmap(), owner{service: s, virtual: true}) {
				return
			}
		}
		if s.Balancer && len(s.Virtual) > 0 {
			return // skip the tasks: only a headless Kubernetes Service gives names to their addresses
		}
		for e := range s.tasks() {
			for _, a := range e.Addrs {
				o := owner{service: s, slot: e.Slot}
				if s.Balancer {
					o.slot = e.label(a)
				}
				if !yield(a.Unmap(), o) {
					return
				}
			}
		}
	}
}

// addToList and removeFromList modify a copy of the list at key, because readers still use the old
// list.
func addToList[T any](tree *iradix.Txn[[]T], key []byte, v T) {
	list, _ := tree.Get(key)
	tree.Insert(key, append(slices.Clip(list), v))
}

func removeFromList[T any](tree *iradix.Txn[[]T], key []byte, is func(T) bool) {
	list, _ := tree.Get(key)
	if list = slices.DeleteFunc(slices.Clone(list), is); len(list) > 0 {
		tree.Insert(key, list)
		return
	}
	tree.Delete(key)
}

// normalizeName normalizes a name for comparison.
func normalizeName(name string) string { return strings.ToLower(strings.TrimSuffix(name, ".")) }
