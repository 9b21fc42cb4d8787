package ruleset

import (
	"maps"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/google/nftables"

	"github.com/muster/muster/integration/needs"
)

// balancing returns a table in which every kind of balancer has the endpoints 10.0.x.y, given as numbers.
func balancing(numbers map[int]bool, sticky bool) *Table {
	return fill(New(nftables.TableFamilyIPv4), numbers, sticky)
}

func fill(t *Table, numbers map[int]bool, sticky bool) *Table {
	var addrs []netip.Addr
	var endpoints []netip.AddrPort
	for _, n := range slices.Sorted(maps.Keys(numbers)) {
		a := netip.AddrFrom4([4]byte{10, 0, byte(n >> 8), byte(n)})
		addrs, endpoints = append(addrs, a), append(endpoints, netip.AddrPortFrom(a, 80))
	}
	all, virtual := netip.MustParsePrefix("0.0.0.0/0"), netip.MustParseAddr("10.1.0.1")
	t.PutPort(6, 80, endpoints)
	t.PutVirtual(virtual, addrs)
	PutVirtualPort(t, 6, netip.AddrPortFrom(virtual, 80), endpoints, sticky)
	if sticky {
		PutStickyPort(t, 6, 81, endpoints, all, nil)
	} else {
		t.PutLimitedPort(6, 81, endpoints, all, nil)
	}
	return t
}

// member is an endpoint of a port or a VIP.
type member struct{ owner, endpoint string }

func ownerOf(slot Element) string { return slot.Key[:len(slot.Key)-4] }

// shares returns the number of slots of each endpoint.
func shares(s *Set) map[member]int {
	m := make(map[member]int)
	for slot, endpoint := range s.Elements {
		m[member{ownerOf(slot), endpoint}]++
	}
	return m
}

// TestSeededSlotChanges adds and removes endpoints at random. The patched table must have the slots and the endpoints of
// a new table, and each changed endpoint may write only one slot of each port or VIP.
func TestSeededSlotChanges(t *testing.T) {
	needs.Bulk(t)
	seed, err := strconv.ParseUint(os.Getenv("MUSTER_TEST_SEED"), 10, 64)
	if err != nil {
		seed = rand.Uint64N(1e9)
	}
	t.Logf("MUSTER_TEST_SEED=%d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	for _, most := range []int{3, 20, 700} { // the last needs two bytes for a slot number
		numbers := make(map[int]bool)
		for range most {
			numbers[rng.IntN(most)] = true
		}
		table := balancing(numbers, false)
		for step := range 200 {
			before, toggled := fill(NewPartial(nftables.TableFamilyIPv4), numbers, false), rng.IntN(4)
			for range toggled {
				if n := rng.IntN(most); numbers[n] {
					delete(numbers, n)
				} else {
					numbers[n] = true
				}
			}
			after := fill(NewPartial(nftables.TableFamilyIPv4), numbers, false)
			PutChangedSlots(before, after, table)
			changes := table.Patch(Diff(before, after), after)
			for name, owners := range map[string]int{Endpoints: 2, VirtualEndpoints: 1, VirtualTargets: 1} {
				if written := len(changes.AddElements[name]); written > toggled*owners {
					t.Fatalf("step %d: %d changed endpoints write %d slots of %s", step, toggled, written, name)
				}
			}
			rebuilt := balancing(numbers, false)
			KeepSlots(rebuilt, table)
			if lines := Diff(table, rebuilt).Describe(rebuilt); len(lines) > 0 {
				t.Fatalf("step %d: a resync would find drift: %q", step, lines)
			}
			expectSameShares(t, table, balancing(numbers, false))
		}
	}
}

func expectSameShares(t *testing.T, got, want *Table) {
	t.Helper()
	for _, name := range []string{Endpoints, VirtualEndpoints, VirtualTargets} {
		sameSlots := maps.EqualFunc(got.Sets[name].Elements, want.Sets[name].Elements, func(_, _ string) bool { return true })
		if !sameSlots || !maps.Equal(shares(got.Sets[name]), shares(want.Sets[name])) {
			t.Fatalf("%s has other slots or endpoints than a new table", name)
		}
	}
}

// All nodes must select the same endpoint for a client, whatever their earlier tables were.
func TestKeepSlotsLeavesStickySlots(t *testing.T) {
	numbers := map[int]bool{1: true, 3: true, 4: true}
	for _, wasSticky := range []bool{false, true} {
		got, want := balancing(numbers, true), balancing(numbers, true)
		KeepSlots(got, balancing(map[int]bool{3: true, 4: true, 5: true}, wasSticky))
		for slot, endpoint := range want.Sets[Endpoints].Elements {
			if ownerOf(slot) == portKey(6, 81) && got.Sets[Endpoints].Elements[slot] != endpoint {
				t.Fatalf("slot %x of the published port has moved", slot.Key)
			}
		}
		if !maps.Equal(got.Sets[VirtualTargets].Elements, want.Sets[VirtualTargets].Elements) {
			t.Error("the slots of the VIP's port have moved")
		}
	}
}

// The kernel's table may have any content: that of a sticky port, or one that another program has edited.
func TestKeepSlotsIgnoresDuplicates(t *testing.T) {
	numbers := map[int]bool{1: true, 2: true, 3: true, 4: true, 5: true}
	for _, have := range []*Table{nil, {}, balancing(map[int]bool{2: true}, true)} {
		got, want := balancing(numbers, false), balancing(numbers, false)
		KeepSlots(got, have)
		expectSameShares(t, got, want)
	}
}
