package ruleset

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/needs"
)

// inKernel calls f in a temporary network namespace that has no tables.
func inKernel(t *testing.T, f func() error) {
	t.Helper()
	needs.Root(t, "network namespaces")
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // the thread exits with the goroutine, which destroys the namespace
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			done <- fmt.Errorf("unshare: %w", err)
			return
		}
		done <- f()
	}()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

// applyTable applies want to the kernel and returns the changes that were needed.
func applyTable(want *Table) (Changes, error) {
	have, err := Read(want.ID)
	if err != nil {
		return Changes{}, err
	}
	changes := Diff(have, want)
	if err := Apply(changes, want); err != nil {
		return changes, err
	}
	if have, err = Read(want.ID); err != nil {
		return changes, err
	}
	if left := Diff(have, want); left.Len() != 0 || !kernelHas(want) {
		return changes, fmt.Errorf("after applying %v, changes remain: %v", changes.Describe(want), left.Describe(want))
	}
	return changes, nil
}

// kernelHas reports whether the kernel has the table, using the quick checks.
func kernelHas(want *Table) bool {
	for name := range want.Sets {
		if !want.HoldsSet(name) {
			return false
		}
	}
	return want.HoldsRules()
}

// After an apply, the table read from the kernel equals the desired table, regardless of the kernel's previous state.
func TestKernelMatchesAppliedTable(t *testing.T) {
	for _, fam := range families {
		t.Run(fmt.Sprint("family ", fam), func(t *testing.T) {
			inKernel(t, func() error {
				more := node()[fam]
				more.PutPort(tcp, 81, taskAddrs(fam, 3)) // the port had no endpoints
				more.PutPort(tcp, 443, taskAddrs(fam, 1200))
				less := New(fam).Hook(names)
				less.PutPort(tcp, 80, taskAddrs(fam, 1))
				rebuilt := 0
				for _, want := range []*Table{New(fam).Hook(names), node()[fam], more, less, more, New(fam).Hook(names)} {
					changes, err := applyTable(want)
					if err != nil {
						return err
					}
					if changes.Rebuild != "" {
						rebuilt++
					}
				}
				if rebuilt != 1 {
					return fmt.Errorf("the table was rebuilt %d times, want only the initial creation", rebuilt)
				}
				return nil
			})
		})
	}
}

// Kernels and libraries tend to mishandle adjacent ranges and the highest addresses. The test
// covers the transition between every pair of subnet lists.
func TestKernelStoresSubnets(t *testing.T) {
	var tables []*Table
	for _, subnets := range []string{
		"",
		"10.0.0.0/25",
		"10.0.0.0/24",
		"10.0.0.0/25 10.0.0.128/25",
		"10.0.0.128/25",
		"10.0.0.128/25 10.0.1.0/24 10.0.2.0/24 255.255.255.0/24",
		"10.0.0.7/32 10.0.0.9/32",
		"0.0.0.0/8 10.0.0.8/32",
	} {
		table := New(nftables.TableFamilyIPv4).Hook(names)
		for p := range strings.FieldsSeq(subnets) {
			table.PutSubnet(netip.MustParsePrefix(p))
		}
		tables = append(tables, table)
	}
	inKernel(t, func() error {
		for _, from := range tables {
			for _, to := range tables {
				for _, want := range []*Table{from, to} {
					if _, err := applyTable(want); err != nil {
						return fmt.Errorf("from\n%sto\n%s: %w", from, to, err)
					}
				}
			}
			if err := Remove(from.ID); err != nil {
				return err
			}
		}
		return nil
	})
}

// Networks of all sizes, including adjacent ones, are added and removed individually.
func TestKernelStoresNetworks(t *testing.T) {
	lists := map[nftables.TableFamily][]string{
		nftables.TableFamilyIPv4: {"10.0.0.0/24", "", "10.0.0.0/25 10.0.0.128/25 255.255.255.0/24", "10.0.0.0/24 10.0.1.0/24 0.0.0.0/8 10.0.2.7/32", "10.0.0.0/8"},
		nftables.TableFamilyIPv6: {"fd00::/64", "", "fd00::/65 fd00::8000:0:0:0/65 ffff::/16", "fd00::/64 fd00:0:0:1::/64 fd00:0:0:2::7/128", "fd00::/8"},
	}
	inKernel(t, func() error {
		for fam, list := range lists {
			for _, subnets := range list {
				table := New(fam).Hook(names)
				for p := range strings.FieldsSeq(subnets) {
					table.PutTogether(netip.MustParsePrefix(p), netip.MustParsePrefix(p))
				}
				if changes, err := applyTable(table); err != nil || changes.Rebuild != "" && !changes.Create {
					return fmt.Errorf("family %d, networks %q: %s, %w", fam, subnets, changes.Rebuild, err)
				}
			}
		}
		return nil
	})
}

func TestKernelStoresZones(t *testing.T) {
	inKernel(t, func() error {
		for _, fam := range families {
			other := names
			other.OverlayGroup++
			for _, n := range []Names{names, other, other} {
				if _, err := applyTable(NewZones(fam, n)); errors.Is(err, ErrNoZones) {
					t.Log(err)
				} else if err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// External changes to the table are reverted. Other tables are left alone.
func TestExternalChangesAreReverted(t *testing.T) {
	ours := &nftables.Table{Name: Mesh, Family: nftables.TableFamilyIPv4}
	tests := map[string]func(*nftables.Conn){
		"third-party rule": func(c *nftables.Conn) {
			c.AddRule(&nftables.Rule{Table: ours, Chain: &nftables.Chain{Name: "forward", Table: ours}, Exprs: []expr.Any{&expr.Counter{}}})
		},
		"chain flushed": func(c *nftables.Conn) { c.FlushChain(&nftables.Chain{Name: "guard", Table: ours}) },
		"third-party chain": func(c *nftables.Conn) {
			c.AddChain(&nftables.Chain{Name: "theirs", Table: ours})
		},
		"third-party base chain": func(c *nftables.Conn) {
			c.AddChain(&nftables.Chain{
				Name: "theirs", Table: ours, Type: nftables.ChainTypeFilter,
				Hooknum: nftables.ChainHookInput, Priority: nftables.ChainPriorityFilter,
			})
		},
		"set flushed": func(c *nftables.Conn) { c.FlushSet(&nftables.Set{Name: Peers, Table: ours}) },
		"third-party set": func(c *nftables.Conn) {
			_ = c.AddSet(&nftables.Set{Name: "theirs", Table: ours, KeyType: nftables.TypeInetService, ID: 99}, nil)
		},
		"table deleted": func(c *nftables.Conn) { c.DelTable(ours) },
	}
	for name, spoil := range tests {
		t.Run(name, func(t *testing.T) {
			inKernel(t, func() error {
				want := node()[nftables.TableFamilyIPv4]
				if _, err := applyTable(want); err != nil {
					return err
				}
				c, err := open()
				if err != nil {
					return err
				}
				defer c.CloseLasting() //nolint:errcheck // nothing is buffered
				c.AddTable(&nftables.Table{Name: "theirs", Family: nftables.TableFamilyIPv4})
				spoil(c)
				if err := c.Flush(); err != nil {
					return err
				}
				seen := !kernelHas(want)
				changes, err := applyTable(want)
				if err != nil {
					return err
				}
				if changes.Len() == 0 || !seen || !kernelHas(want) {
					return fmt.Errorf("drift was not detected: full diff found %d changes, quick check %t", changes.Len(), seen)
				}
				if theirs, err := Read(ID{nftables.TableFamilyIPv4, "theirs"}); err != nil || theirs == nil {
					return fmt.Errorf("read the foreign table: %v, %w", theirs, err)
				}
				return nil
			})
		})
	}
}

// Changes are applied atomically.
func TestApplyIsAtomic(t *testing.T) {
	inKernel(t, func() error {
		before := node()[nftables.TableFamilyIPv4]
		if _, err := applyTable(before); err != nil {
			return err
		}
		peer := map[Element]string{{Key: "\x0a\x00\x00\x01"}: ""}
		impossible := Changes{
			AddElements: map[string]map[Element]string{Peers: peer},
			DelChains:   []string{"d1_16"}, // still referenced by a port
		}
		if err := Apply(impossible, before); err == nil {
			return errors.New("a chain in use was deleted")
		}
		have, err := Read(before.ID)
		if err != nil {
			return err
		}
		if left := Diff(have, before); left.Len() != 0 {
			return fmt.Errorf("the transaction was partially applied: %v", left.Describe(before))
		}
		return nil
	})
}

func TestRemoveDeletesOnlyOurTables(t *testing.T) {
	inKernel(t, func() error {
		for _, fam := range families {
			id := ID{fam, Mesh}
			if have, err := Read(id); err != nil || have != nil {
				return fmt.Errorf("read before the table exists: %v, %w", have, err)
			}
			if err := Remove(id); err != nil {
				return fmt.Errorf("remove a missing table: %w", err)
			}
			if _, err := applyTable(node()[fam]); err != nil {
				return err
			}
		}
		if err := Remove(ID{nftables.TableFamilyIPv4, Mesh}); err != nil {
			return err
		}
		if have, err := Read(ID{nftables.TableFamilyIPv4, Mesh}); err != nil || have != nil {
			return fmt.Errorf("the table still exists after removal: %v, %w", have, err)
		}
		have, err := Read(ID{nftables.TableFamilyIPv6, Mesh})
		if err != nil || have == nil {
			return fmt.Errorf("read the IPv6 table: %v, %w", have, err)
		}
		want := node()[nftables.TableFamilyIPv6]
		if got := slices.Sorted(maps.Keys(have.Chains)); !slices.Equal(got, slices.Sorted(maps.Keys(want.Chains))) {
			return fmt.Errorf("the IPv6 table has the chains %v", got)
		}
		return nil
	})
}
