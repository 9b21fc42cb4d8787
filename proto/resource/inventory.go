package resource

import (
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Stock tracks a node's free generic resources by kind.
//
// A node's offer may have changed since resources were allocated to its tasks. If a task holds a named instance that
// the node no longer offers, that instance is not counted. A task may also hold an unnamed amount although the node now
// offers that kind as named instances. The task then counts as using that many instances.
type Stock map[string]*kindInventory

// kindInventory is the inventory of one kind.
type kindInventory struct {
	amount int64          // unnamed amount offered, minus the amount held
	names  []string       // names that the node offers
	held   map[string]int // number of tasks that hold each name; 2 only while a task waits for another to stop
	taken  int            // number of names that are held
}

// NewStock returns a node's offer with everything free, or nil if the offer is empty.
func NewStock(offer []*clusterpb.GenericResource) Stock {
	if len(offer) == 0 {
		return nil
	}
	s := make(Stock, len(offer))
	for _, r := range offer {
		s[r.GetKind()] = &kindInventory{amount: r.GetAmount(), names: r.GetNames(), held: make(map[string]int)}
	}
	return s
}

// Free returns the free amount of a kind.
func (s Stock) Free(kind string) int64 {
	on := s[kind]
	if on == nil {
		return 0
	}
	return on.free()
}

func (s *kindInventory) free() int64 {
	if len(s.names) == 0 {
		return s.amount
	}
	return int64(len(s.names)-s.taken) + s.amount
}

// Lacks returns the requested resources whose amount exceeds the free amount.
func (s Stock) Lacks(want []*clusterpb.GenericResource) (list []*clusterpb.GenericResource) {
	for _, r := range want {
		if r.GetAmount() > s.Free(r.GetKind()) {
			list = append(list, r)
		}
	}
	return list
}

// Pick selects the resources for a task's requests. For a kind with named instances, it selects the names. It does not
// reserve the resources.
func (s Stock) Pick(want []*clusterpb.GenericResource) (got []*clusterpb.GenericResource) {
	for _, r := range want {
		on := s[r.GetKind()]
		if on == nil || len(on.names) == 0 {
			got = append(got, &clusterpb.GenericResource{Kind: r.GetKind(), Amount: r.GetAmount()})
			continue
		}
		named := &clusterpb.GenericResource{Kind: r.GetKind()}
		for _, name := range on.names {
			if int64(len(named.GetNames())) < r.GetAmount() && on.held[name] == 0 {
				named.Names = append(named.Names, name)
			}
		}
		got = append(got, named)
	}
	return got
}

// Has reports whether all of a task's allocated resources exist and are free.
func (s Stock) Has(has []*clusterpb.GenericResource) bool {
	for _, r := range has {
		on := s[r.GetKind()]
		switch {
		case on == nil || int64(len(r.GetNames()))+r.GetAmount() > on.free():
			return false
		case len(on.names) > 0 && slices.ContainsFunc(r.GetNames(), func(name string) bool {
			return !slices.Contains(on.names, name) || on.held[name] > 0
		}):
			return false
		}
	}
	return true
}

// Take reserves a task's allocated resources.
func (s Stock) Take(has []*clusterpb.GenericResource) { s.move(has, 1) }

// Return is the opposite of Take.
func (s Stock) Return(has []*clusterpb.GenericResource) { s.move(has, -1) }

func (s Stock) move(has []*clusterpb.GenericResource, by int) {
	for _, r := range has {
		on := s[r.GetKind()]
		if on == nil {
			continue
		}
		on.amount -= int64(by) * r.GetAmount()
		for _, name := range r.GetNames() {
			on.moveName(name, by)
		}
	}
}

func (s *kindInventory) moveName(name string, by int) {
	if len(s.names) == 0 { // the node no longer offers named instances, so count the name as one unit
		s.amount -= int64(by)
		return
	}
	if !slices.Contains(s.names, name) {
		return
	}
	before := s.held[name]
	s.held[name] += by
	switch {
	case before == 0:
		s.taken++
	case s.held[name] == 0:
		s.taken--
	}
}
