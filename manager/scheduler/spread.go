package scheduler

import (
	"cmp"
	"container/heap"
	"maps"
	"slices"

	"github.com/muster/muster/proto/constraint"
)

// seat is a node as one group sees it.
type seat struct {
	host    *host
	copies  int
	pull    int // copies that affinities outweigh
	failing bool
}

func (c *cluster) seat(g *group, h *host) *seat {
	return &seat{host: h, copies: g.copies[h], pull: g.pull(h), failing: g.failures[h] >= c.failureLimit}
}

// standing is what seats of one branch are ordered by, the least first and what
// counts most first: Swarm's order, where affinities outweigh copies. verdict.go has
// the words for it.
func (s *seat) standing() [3]int {
	failing := 0
	if s.failing {
		failing = 1
	}
	return [...]int{failing, s.copies - s.pull, s.host.tasks}
}

// before compares by standing. The id settles the rest, so that all leaders would
// choose alike.
func (s *seat) before(o *seat) bool { //nolint:unused // by pile, which the linter does not see
	own, other := s.standing(), o.standing()
	return cmp.Or(slices.Compare(own[:], other[:]), cmp.Compare(s.host.node.GetId(), o.host.node.GetId())) < 0
}

// pile is a heap, the best on top.
type pile[T interface{ before(other T) bool }] []T

func (p pile[T]) Len() int           { return len(p) }
func (p pile[T]) Less(i, j int) bool { return p[i].before(p[j]) }
func (p pile[T]) Swap(i, j int)      { p[i], p[j] = p[j], p[i] }
func (p *pile[T]) Push(x any)        { *p = append(*p, x.(T)) } //nolint:forcetypeassert // heap.Interface has no types
func (p *pile[T]) Pop() any {
	old := *p
	last := old[len(old)-1]
	*p = old[:len(old)-1]
	return last
}

// branch is a part of the nodes that share the values of the preferences so
// far: it holds branches for the values of the next one, or seats at the end.
// Nodes that lack a label form a branch of their own.
type branch struct {
	value    string
	copies   int // tasks of the service on all nodes below, those without a seat too
	inner    bool
	byValue  map[string]*branch
	children pile[*branch] // those that may have seats left
	seats    pile[*seat]
}

// arrange returns the tree in which the nodes that are admitted have a seat.
func (c *cluster) arrange(g *group, admit func(*host) bool) *branch {
	keys := g.spec.GetPlacement().GetSpread()
	tree := newBranch("", len(keys) > 0)
	for _, h := range c.hosts {
		var s *seat
		if admit(h) {
			s = c.seat(g, h)
		}
		tree.add(h, g.copies[h], s, keys)
	}
	tree.settle()
	return tree
}

func newBranch(value string, inner bool) *branch {
	b := &branch{value: value, inner: inner}
	if inner {
		b.byValue = make(map[string]*branch)
	}
	return b
}

// before puts the branch with the fewest tasks of the service first.
func (b *branch) before(o *branch) bool { //nolint:unused // likewise
	return cmp.Or(cmp.Compare(b.copies, o.copies), cmp.Compare(b.value, o.value)) < 0
}

// add counts the copies on a node under the values that it has for keys, and puts
// its seat there unless it has none.
func (b *branch) add(h *host, copies int, s *seat, keys []string) {
	b.copies += copies
	if !b.inner {
		if s != nil {
			b.seats = append(b.seats, s)
		}
		return
	}
	value := constraint.Attribute(h.node, keys[0])
	child := b.byValue[value]
	if child == nil {
		child = newBranch(value, len(keys) > 1)
		b.byValue[value] = child
	}
	child.add(h, copies, s, keys[1:])
}

// settle arranges what was added.
func (b *branch) settle() {
	for _, child := range b.byValue {
		child.settle()
	}
	b.children = slices.Collect(maps.Values(b.byValue))
	heap.Init(&b.children)
	heap.Init(&b.seats)
}

// best returns the seat whose turn it is, or nil when none is left: that of the
// branch with the fewest copies at each preference, among those with seats left.
func (b *branch) best() *seat {
	if !b.inner {
		if len(b.seats) == 0 {
			return nil
		}
		return b.seats[0]
	}
	for len(b.children) > 0 {
		if s := b.children[0].best(); s != nil {
			return s
		}
		heap.Pop(&b.children) // no seat comes back
	}
	return nil
}

// next returns the best node that is still admitted, or nil. Better ones lose
// their seats.
func (b *branch) next(admit func(*host) bool) *host {
	for s := b.best(); s != nil; s = b.best() {
		if admit(s.host) {
			return s.host
		}
		b.drop()
	}
	return nil
}

// drop takes the best seat away, which there must be.
func (b *branch) drop() {
	b.best() // leaves the way to it on top
	for b.inner {
		b = b.children[0]
	}
	heap.Pop(&b.seats)
}

// placed tells that a task went to h, the best seat unless it was inherited.
func (b *branch) placed(h *host) {
	if s := b.best(); s != nil && s.host == h {
		b.take()
	}
}

// take counts a task in the best seat and the branches that lead to it.
func (b *branch) take() {
	b.copies++
	if !b.inner {
		b.seats[0].copies++
		heap.Fix(&b.seats, 0)
		return
	}
	b.children[0].take()
	heap.Fix(&b.children, 0)
}
