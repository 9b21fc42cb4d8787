package hostfw

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"unsafe"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"
)

// The socket options of iptables-legacy and the layout of their values, in bytes (linux/netfilter_ipv4/ip_tables.h,
// linux/netfilter_ipv6/ip6_tables.h, linux/netfilter/x_tables.h).
const (
	getInfo, getEntries = 64, 65

	infoValidHooks, infoHookEntry, infoUnderflow, infoTableSize, infoLen = 32, 36, 56, 80, 84 // struct ipt_getinfo
	entriesSize, entriesTable                                            = 32, 40             // struct ipt_get_entries
	targetVerdict                                                        = 32                 // struct xt_standard_target
	verdictDrop                                                          = -1
	countersLen                                                          = 16
)

// legacyFamily holds the parameters that differ between iptables and ip6tables.
type legacyFamily struct {
	family        nftables.TableFamily
	names         string // the file that lists the loaded tables
	domain, level int
	// target, next and counters are the positions of target_offset, next_offset and counters in an entry.
	target, next, counters int
	// addrLen is the size of an address. flags is the position of an entry's flags, which its inversions follow.
	addrLen, flags         int
	gotoFlag, fragmentFlag byte
}

func legacyFamilies() []legacyFamily {
	return []legacyFamily{
		{nftables.TableFamilyIPv4, "ip_tables_names", unix.AF_INET, unix.IPPROTO_IP, 88, 90, 96, 4, 82, 0x02, 0x01},
		{nftables.TableFamilyIPv6, "ip6_tables_names", unix.AF_INET6, unix.IPPROTO_IPV6, 140, 142, 152, 16, 131, 0x04, 0},
	}
}

// readLegacy returns the chains of iptables-legacy, and writes the rules of their tables to digest. It reads only
// loaded tables, because requesting any other table would make the kernel load that table.
func readLegacy(hooks []Hook, digest io.Writer) (found []Chain, err error) {
	priorities := map[string]int32{"raw": -300, "mangle": -150, "nat": -100, "filter": 0, "security": 50}
	for _, f := range legacyFamilies() {
		loaded, _ := os.ReadFile("/proc/thread-self/net/" + f.names) // missing if the module is not loaded
		for table := range strings.FieldsSeq(string(loaded)) {
			priority, filters := priorities[table]
			if !filters {
				continue
			}
			info, entries, err := f.read(table)
			if err != nil {
				return nil, fmt.Errorf("read table %s of iptables-legacy: %w", table, err)
			}
			if chains := f.chains(Chain{Family: f.family, Table: table, Legacy: true, IsNAT: table == "nat", Priority: priority}, hooks, info, entries); len(chains) > 0 {
				found = append(found, chains...)
				_, _ = digest.Write(entries)
			}
		}
	}
	return found, nil
}

// chains returns a copy of c for each built-in chain at the given hooks. It omits the chains that have neither a rule
// nor a drop policy.
func (f legacyFamily) chains(c Chain, hooks []Hook, info, entries []byte) (found []Chain) {
	word := func(b []byte, at int) int { return int(int32(binary.NativeEndian.Uint32(b[at:]))) }
	for hook, name := range []string{Prerouting: "PREROUTING", Input: "INPUT", Forward: "FORWARD"} {
		if !slices.Contains(hooks, Hook(hook)) || word(info, infoValidHooks)&(1<<hook) == 0 {
			continue
		}
		// The policy is the chain's last entry.
		first, policy := word(info, infoHookEntry+4*hook), word(info, infoUnderflow+4*hook)
		t := legacyTable{f, entries}
		c.Hook, c.Name = Hook(hook), name
		c.Drops, c.dropPolicy = t.dropsAll(first, policy), t.dropsAll(policy, policy)
		c.identify(func(chain string) bool { return bytes.Contains(entries, []byte("\x00"+chain+"\x00")) })
		if c.Drops || first != policy {
			found = append(found, c)
		}
	}
	return found
}

// read returns a table's description, and its entries with zeroed counters.
func (f legacyFamily) read(table string) (info, entries []byte, err error) {
	fd, err := unix.Socket(f.domain, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW)
	if err != nil {
		return nil, nil, os.NewSyscallError("socket", err)
	}
	defer unix.Close(fd)
	for range 10 {
		info = make([]byte, infoLen)
		copy(info, table)
		if err = getsockopt(fd, f.level, getInfo, info); err != nil {
			return nil, nil, err
		}
		size := binary.NativeEndian.Uint32(info[infoTableSize:])
		entries = make([]byte, entriesTable+size)
		copy(entries, table)
		binary.NativeEndian.PutUint32(entries[entriesSize:], size)
		// Retry on EAGAIN, which means that the table was replaced meanwhile.
		if err = getsockopt(fd, f.level, getEntries, entries); !errors.Is(err, unix.EAGAIN) {
			break
		}
	}
	if err != nil {
		return nil, nil, err
	}
	entries = entries[entriesTable:]
	for at := 0; at < len(entries); at += int(binary.NativeEndian.Uint16(entries[at+f.next:])) {
		clear(entries[at+f.counters:][:countersLen])
	}
	return info, entries, nil
}

// getsockopt reads an option whose buffer also holds the request. Package unix has no such function.
func getsockopt(fd, level, option int, value []byte) error {
	size := uint32(len(value))
	_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), uintptr(level), uintptr(option),
		uintptr(unsafe.Pointer(&value[0])), uintptr(unsafe.Pointer(&size)), 0) //nolint:gosec // the kernel writes at most size bytes
	if errno != 0 {
		return os.NewSyscallError("getsockopt", errno)
	}
	return nil
}
