package ruleset

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// maxElementsPerMessage is how many elements go into one message. Netlink stores the length of a list in 16 bits.
const maxElementsPerMessage = 500

// socketBuffer is the size of the socket's buffers. A transaction is sent in one write, and
// the kernel echoes each new rule. 20,000 endpoints need about 3 MiB.
const socketBuffer = 64 << 20

// Read returns the kernel's table, or nil if there is none. Like every function in this file, it
// operates in the network namespace of the calling thread.
func Read(id ID) (*Table, error) {
	t, err := readRules(id)
	if t == nil || err != nil {
		return nil, err
	}
	for name, s := range t.Sets {
		if isSetByPackets(id, name) {
			continue
		}
		err := eachElement(id, name, func(e *element) {
			s.Elements[Element{Key: string(e.key), End: e.end, Last: string(e.last)}] = string(e.value)
		})
		if err != nil {
			return nil, err
		}
	}
	return t, nil
}

// readRules is like Read, but omits the elements of sets.
func readRules(id ID) (*Table, error) {
	c, err := open()
	if err != nil {
		return nil, err
	}
	defer c.CloseLasting() //nolint:errcheck // nothing is buffered
	nt, err := c.ListTableOfFamily(id.Name, id.Family)
	if errors.Is(err, fs.ErrNotExist) || nt == nil && err == nil {
		return nil, nil //nolint:nilnil // nil means that there is no table
	}
	if err != nil {
		return nil, fmt.Errorf("list nftables table %s: %w", id.Name, err)
	}
	t := &Table{ID: id, Chains: make(map[string]*Chain), Sets: make(map[string]*Set)}
	t.dormant = nt.Flags&nftables.TableFlagDormant != 0
	if err := t.readChains(c); err != nil {
		return nil, err
	}
	sets, err := c.GetSets(nt)
	if err != nil {
		return nil, fmt.Errorf("list nftables sets: %w", err)
	}
	for _, s := range sets {
		t.Sets[s.Name] = &Set{Spec: *s, Elements: make(map[Element]string)}
	}
	return t, nil
}

func (t *Table) readChains(c *nftables.Conn) error {
	chains, err := consistentChains(func() ([]*nftables.Chain, error) { return c.ListChainsOfTableFamily(t.Family) })
	if err != nil {
		return err
	}
	rules, err := listRules(t.ID)
	if err != nil {
		return fmt.Errorf("list rules of nftables table %s: %w", t.Name, err)
	}
	for _, nc := range chains {
		if nc.Table.Name != t.Name {
			continue
		}
		t.Chains[nc.Name] = &Chain{
			Type: nc.Type, Hook: nc.Hooknum, Priority: nc.Priority, Rules: rules[nc.Name],
			drops: nc.Policy != nil && *nc.Policy == nftables.ChainPolicyDrop,
		}
	}
	return nil
}

// Apply commits the changes, which must come from Diff(_, want), in one atomic transaction. No
// packet sees an intermediate table.
func Apply(changes Changes, want *Table) error {
	if changes.Len() == 0 {
		return nil
	}
	if changes.Rebuild != "" && want.Name == Zones {
		return want.rebuildEncoded(changes.Create)
	}
	err := writer{}.commit(changes, want)
	if errors.Is(err, unix.EOPNOTSUPP) {
		return writer{noXFRM: true}.commit(changes, want)
	}
	return err
}

func (w writer) commit(changes Changes, want *Table) error {
	c, err := open()
	if err != nil {
		return err
	}
	// Close in the background. Closing blocks until the kernel has freed the deleted objects, which takes an RCU grace
	// period of about 10 ms. The change is already in effect during that wait.
	defer func() { go c.CloseLasting() }() //nolint:errcheck // nothing is buffered
	w.c, w.t = c, &nftables.Table{Name: want.Name, Family: want.Family}
	if changes.Rebuild != "" {
		err = w.rebuild(want, changes.Create)
	} else {
		err = w.update(changes, want)
	}
	if err != nil {
		return err
	}
	err = c.Flush()
	if errors.Is(err, unix.EMSGSIZE) || errors.Is(err, unix.ENOBUFS) {
		return fmt.Errorf("commit nftables changes: %w: if the node is a system container, set net.core.wmem_max and net.core.rmem_max to %d on its host", err, socketBuffer)
	}
	if err != nil {
		return fmt.Errorf("commit %d nftables changes: %w", changes.Len(), err)
	}
	return nil
}

// Remove deletes the table, if there is one.
func Remove(id ID) error {
	c, err := open()
	if err != nil {
		return err
	}
	defer c.CloseLasting() //nolint:errcheck // nothing is buffered
	// Add the table first, so that the deletion succeeds even if the table did not exist.
	t := c.AddTable(&nftables.Table{Name: id.Name, Family: id.Family})
	c.DelTable(t)
	if err := c.Flush(); err != nil {
		return fmt.Errorf("delete nftables table %s: %w", id.Name, err)
	}
	return nil
}

func open() (*nftables.Conn, error) {
	c, err := nftables.New(nftables.AsLasting(), nftables.WithSockOptions(bigBuffers))
	if err != nil {
		return nil, fmt.Errorf("open nftables: %w", err)
	}
	return c, nil
}

// bigBuffers enlarges the socket's buffers. Exceeding the system's limits needs CAP_NET_ADMIN in the initial user
// namespace. Elsewhere, the library falls back to those limits.
func bigBuffers(c *netlink.Conn) error {
	return errors.Join(c.SetWriteBuffer(socketBuffer), c.SetReadBuffer(socketBuffer))
}

// writer queues messages of one transaction.
type writer struct {
	c *nftables.Conn
	t *nftables.Table
	// noXFRM selects the rules for a kernel without IPsec.
	noXFRM bool
}

func (w writer) rebuild(want *Table, create bool) error {
	w.c.AddTable(w.t)
	if !create {
		w.c.DelTable(w.t) // cannot fail: the preceding AddTable ensures that the table exists
		w.c.AddTable(w.t)
	}
	for _, name := range slices.Sorted(maps.Keys(want.Sets)) {
		if err := w.c.AddSet(w.set(want.Sets[name]), nil); err != nil {
			return fmt.Errorf("set %s: %w", name, err)
		}
	}
	if err := w.addChains(want, slices.Sorted(maps.Keys(want.Chains))); err != nil {
		return err
	}
	for name, set := range want.Sets {
		if err := w.elements(set, set.Elements, w.c.SetAddElements); err != nil {
			return fmt.Errorf("add to set %s: %w", name, err)
		}
	}
	return nil
}

// update applies changes in dependency order. Chains are added before the elements that reference
// them. An element is deleted before its key is added with another value.
func (w writer) update(changes Changes, want *Table) error {
	if err := w.addChains(want, changes.AddChains); err != nil {
		return err
	}
	for name, es := range changes.DelElements {
		if want.Sets[name].hasEnds() {
			continue
		}
		if err := w.elements(want.Sets[name], es, w.c.SetDeleteElements); err != nil {
			return fmt.Errorf("delete from set %s: %w", name, err)
		}
	}
	for name, es := range changes.AddElements {
		if want.Sets[name].hasEnds() {
			continue
		}
		if err := w.elements(want.Sets[name], es, w.c.SetAddElements); err != nil {
			return fmt.Errorf("add to set %s: %w", name, err)
		}
	}
	if err := w.refill(changes, want); err != nil {
		return err
	}
	for _, name := range changes.DelChains {
		c := &nftables.Chain{Name: name, Table: w.t}
		w.c.FlushChain(c)
		w.c.DelChain(c)
	}
	return nil
}

// refill flushes and rewrites the interval sets that differ. The kernel rejects an element that
// starts or ends inside an existing interval, which can happen while a diff is partly applied.
func (w writer) refill(changes Changes, want *Table) error {
	for name, s := range want.Sets {
		if !s.hasEnds() || len(changes.DelElements[name])+len(changes.AddElements[name]) == 0 {
			continue
		}
		w.c.FlushSet(w.set(s))
		if err := w.elements(s, s.Elements, w.c.SetAddElements); err != nil {
			return fmt.Errorf("refill set %s: %w", name, err)
		}
	}
	return nil
}

func (w writer) addChains(want *Table, names []string) error {
	chains := make(map[string]*nftables.Chain)
	for _, name := range names {
		c := want.Chains[name]
		chains[name] = w.c.AddChain(&nftables.Chain{Name: name, Table: w.t, Type: c.Type, Hooknum: c.Hook, Priority: c.Priority})
	}
	for _, name := range names {
		for _, r := range want.Chains[name].Rules {
			exprs, err := supportedExprs(r)
			if err != nil {
				return fmt.Errorf("chain %s: %w", name, err)
			}
			if w.noXFRM {
				exprs = withoutSecpath(exprs)
			}
			w.c.AddRule(&nftables.Rule{
				Table: w.t, Chain: chains[name], Exprs: exprs,
				UserData: userdata.AppendString(nil, userdata.TypeComment, r.Tag),
			})
		}
	}
	return nil
}

func (w writer) elements(s *Set, es map[Element]string, do func(*nftables.Set, []nftables.SetElement) error) error {
	list := make([]nftables.SetElement, 0, len(es))
	for _, e := range s.order(es) {
		v, ne := es[e], nftables.SetElement{Key: []byte(e.Key), KeyEnd: []byte(e.Last), IntervalEnd: e.End}
		switch {
		case s.isVerdictMap():
			ne.VerdictData = &expr.Verdict{Kind: expr.VerdictJump, Chain: v}
		case s.Spec.IsMap:
			ne.Val = []byte(v)
		}
		list = append(list, ne)
	}
	spec := w.set(s)
	for part := range slices.Chunk(list, maxElementsPerMessage) {
		if err := do(spec, part); err != nil {
			return err
		}
	}
	return nil
}

// order returns the elements in an order that the kernel accepts. Intervals are sorted by address.
// If two are adjacent, the end of the first precedes the start of the second.
func (s *Set) order(es map[Element]string) []Element {
	if !s.Spec.Interval {
		return slices.Collect(maps.Keys(es))
	}
	return slices.SortedFunc(maps.Keys(es), func(a, b Element) int {
		switch c := cmp.Compare(a.Key, b.Key); {
		case c != 0 || a.End == b.End:
			return c
		case a.End:
			return -1
		}
		return 1
	})
}

func (w writer) set(s *Set) *nftables.Set {
	spec := s.Spec
	spec.Table = w.t
	return &spec
}
