package ruleset

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/nftables"
)

func TestElementFormatting(t *testing.T) {
	want := map[nftables.TableFamily]string{
		nftables.TableFamilyIPv4: `callers 10.99.0.2 . 10.99.0.7 . 0 . 0 to 10.99.0.2 . 10.99.0.7 . 0 . 0
callers 10.99.0.2 . 10.99.0.9 . tcp . 6379 to 10.99.0.2 . 10.99.0.9 . tcp . 6379
confined 10.99.0.3
empty tcp . 81
empty udp . 81
encrypted 10.98.0.0
encrypted before 10.98.1.0
endpoints tcp . 443 . 0x1 : 10.88.0.2 . 8443
endpoints tcp . 80 . 0x0 : 10.88.0.1 . 8080
endpoints tcp . 80 . 0x1 : 10.88.0.2 . 8080
endpoints udp . 53 . 0x0 : 10.88.0.2 . 5353
guarded 10.99.0.2 : jump callers
hairpin 192.0.2.1 . 10.88.0.1
homes 02:00:00:00:00:02 . 192.0.2.2
homes 02:00:00:00:00:07 . 10.88.0.9
homes 02:00:00:00:00:07 . 10.99.0.9
homes 02:00:00:00:00:07 . 192.0.2.7
itself 10.99.0.1 . 10.99.0.1 : 10.99.0.250
machines 192.0.2.7 : 0x71000
origin 02:00:00:00:00:07 : 0x71000
peers 192.0.2.2
port_addresses tcp . 443 . 192.0.2.1 to tcp . 443 . 192.0.2.1
port_addresses tcp . 444 . 192.0.2.1 to tcp . 444 . 192.0.2.1
port_clients tcp . 443 . 192.0.2.1 to tcp . 443 . 192.0.2.1
port_clients tcp . 443 . 198.51.100.0 to tcp . 443 . 198.51.100.255
port_clients tcp . 444 . 0.0.0.0 to tcp . 444 . 255.255.255.255
ports tcp . 443 : jump l1_59
ports tcp . 444 : jump l0
ports tcp . 80 : jump d1_16
ports udp . 53 : jump d1_53
subnets 10.88.0.0
subnets 10.99.0.0
subnets before 10.89.0.0
subnets before 10.99.1.0
targets 10.88.0.1 . tcp . 8080
together 10.99.0.0 . 10.99.0.0 to 10.99.0.255 . 10.99.0.255
virtual 10.99.0.250 : jump v1_58
virtual 10.99.0.251 : jump v0
virtual_endpoints 10.99.0.250 . 0x0 : 10.99.0.1
virtual_endpoints 10.99.0.250 . 0x1 : 10.99.0.2
virtual_ports 10.99.0.251 . udp . 54 : jump t1_49
virtual_targets 10.99.0.251 . udp . 54 . 0x0 : 10.99.0.1 . 5353
`,
		nftables.TableFamilyIPv6: `callers fd99::2 . fd99::7 . 0 . 0 to fd99::2 . fd99::7 . 0 . 0
callers fd99::2 . fd99::9 . tcp . 6379 to fd99::2 . fd99::9 . tcp . 6379
confined fd99::3
empty tcp . 81
empty udp . 81
encrypted before fd98:0:0:1::
encrypted fd98::
endpoints tcp . 443 . 0x1 : fd88::2 . 8443
endpoints tcp . 80 . 0x0 : fd88::1 . 8080
endpoints tcp . 80 . 0x1 : fd88::2 . 8080
endpoints udp . 53 . 0x0 : fd88::2 . 5353
guarded fd99::2 : jump callers
hairpin 2001:db8::1 . fd88::1
homes 02:00:00:00:00:02 . 2001:db8::2
homes 02:00:00:00:00:07 . 2001:db8::7
homes 02:00:00:00:00:07 . fd88::9
homes 02:00:00:00:00:07 . fd99::9
itself fd99::1 . fd99::1 : fd99::fa
machines 2001:db8::7 : 0x71000
origin 02:00:00:00:00:07 : 0x71000
peers 2001:db8::2
port_addresses tcp . 443 . 2001:db8::1 to tcp . 443 . 2001:db8::1
port_addresses tcp . 444 . 2001:db8::1 to tcp . 444 . 2001:db8::1
port_clients tcp . 443 . 2001:db8:9:: to tcp . 443 . 2001:db8:9::ff
port_clients tcp . 443 . 2001:db8::1 to tcp . 443 . 2001:db8::1
port_clients tcp . 444 . :: to tcp . 444 . ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff
ports tcp . 443 : jump l1_59
ports tcp . 444 : jump l0
ports tcp . 80 : jump d1_16
ports udp . 53 : jump d1_53
subnets before fd88:0:0:1::
subnets before fd99:0:0:1::
subnets fd88::
subnets fd99::
targets fd88::1 . tcp . 8080
together fd99:: . fd99:: to fd99::ffff:ffff:ffff:ffff . fd99::ffff:ffff:ffff:ffff
virtual fd99::fa : jump v1_58
virtual fd99::fb : jump v0
virtual_endpoints fd99::fa . 0x0 : fd99::1
virtual_endpoints fd99::fa . 0x1 : fd99::2
virtual_ports fd99::fb . udp . 54 : jump t1_49
virtual_targets fd99::fb . udp . 54 . 0x0 : fd99::1 . 5353
`,
	}
	for fam, table := range node() {
		if diff := cmp.Diff(want[fam], table.String()); diff != "" {
			t.Errorf("family %d (-want +got):\n%s", fam, diff)
		}
	}
}

// An element's length must match its set's type. Otherwise the kernel rejects the element or, worse, misreads it.
func TestElementLengthsMatchSetTypes(t *testing.T) {
	for fam, table := range node() {
		first, _ := netip.AddrFromSlice(make([]byte, familyOf(fam).addrLen))
		PutBlock(table, make(net.HardwareAddr, 6), first)
		PutOutside(table, 6, netip.AddrPortFrom(first, 80))
		PutPod(table, first)
		Perimeter{first: {2}}.Shield(table, 6, netip.AddrPortFrom(first, 80))
		PutManager(table, 1, first)
		PutRelayedPort(table, 6, 80)
		PutRelayedVirtual(table, first)
		PutRelayedTask(table, first)
		PutTrustedRelay(table, 1)
		PutSilent(table, 1)
		PutUnknownFrom(table, 1, first)
		PutUnknownTo(table, first, first)
		PutRetired(table, first)
		PutUnknownAs(table, first, first, first)
		PutGateway(table, first)
		for name, s := range table.Sets {
			if len(s.Elements) == 0 && !isSetByPackets(table.ID, name) {
				t.Errorf("family %d: no element of set %s was tested", fam, name)
			}
			for e, v := range s.Elements {
				// Only concatenated keys need padding. The kernel pads other keys itself, in the same way as registers.
				if uint32(len(e.Key)) != s.Spec.KeyType.Bytes {
					t.Errorf("set %s: a key of %d bytes, want %d", name, len(e.Key), s.Spec.KeyType.Bytes)
				}
				if s.Spec.IsMap && !s.isVerdictMap() && uint32(len(v)) != s.Spec.DataType.Bytes {
					t.Errorf("map %s: a value of %d bytes, want %d", name, len(v), s.Spec.DataType.Bytes)
				}
				if s.isVerdictMap() && table.Chains[v] == nil {
					t.Errorf("map %s refers to %s, which is not a chain", name, v)
				}
			}
		}
	}
}

func TestTruncatedOrUnknownValuesAreShownRaw(t *testing.T) {
	port := nftables.MustConcatSetType(nftables.TypeInetProto, nftables.TypeInetService)
	tests := map[string]struct {
		raw  string
		typ  nftables.SetDatatype
		want string
	}{
		"whole":           {"\x06\x00\x00\x00\x1f\x90\x00\x00", port, "tcp . 8080"},
		"another's":       {"\x21\x00\x00\x00\x1f\x90\x00\x00", port, "33 . 8080"},
		"without padding": {"\x06\x00\x00\x00\x1f\x90", port, "tcp . 8080"},
		"truncated":       {"\x06\x00\x00\x00\x1f", port, "1f"},
		"empty":           {"", port, ""},
		"unknown type":    {"\x01", nftables.TypeICMPCode, "01"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if got := decode(tt.raw, tt.typ); got != tt.want {
				t.Errorf("%q, want %q", got, tt.want)
			}
		})
	}
}

func TestPublishing(t *testing.T) {
	table := New(nftables.TableFamilyIPv4).Hook(names)
	base := len(table.Chains)
	two := taskAddrs(table.Family, 2)
	table.PutPort(tcp, 1000, two)
	table.PutPort(tcp, 1000+shards, two)
	table.PutPort(udp, 1000, two)
	if got := len(table.Chains) - base; got != 1 {
		t.Errorf("ports with the same shard and endpoint count have %d balancers, want 1", got)
	}
	table.PutPort(tcp, 1001, two)
	table.PutPort(tcp, 1000+2*shards, taskAddrs(table.Family, 5))
	if got := len(table.Chains) - base; got != 3 {
		t.Errorf("got %d balancers, want one more for another shard and one for another endpoint count", got)
	}
	if got := len(table.Sets[Endpoints].Elements); got != 13 {
		t.Errorf("%d endpoints are listed, want 13", got)
	}
	if got := len(table.Sets[Empty].Elements); got != 0 {
		t.Errorf("%d ports are without endpoints", got)
	}
}

// Only addresses inside a subnet count as task addresses, regardless of the adjacent addresses.
func TestSubnets(t *testing.T) {
	tests := map[string]struct {
		subnets, within, without string
	}{
		"one":                    {"10.88.0.0/16", "10.88.0.0 10.88.128.7 10.88.255.255", "10.87.255.255 10.89.0.0 0.0.0.0 255.255.255.255"},
		"two with a gap":         {"10.0.0.0/25 10.0.1.0/24", "10.0.0.127 10.0.1.0 10.0.1.255", "10.0.0.128 10.0.0.255 10.0.2.0"},
		"two adjacent":           {"10.0.0.0/25 10.0.0.128/25", "10.0.0.0 10.0.0.127 10.0.0.128 10.0.0.255", "9.255.255.255 10.0.1.0"},
		"up to the last address": {"255.255.255.0/24", "255.255.255.0 255.255.255.255", "255.255.254.255 0.0.0.0"},
		"from the first address": {"0.0.0.0/8", "0.0.0.0 0.255.255.255", "1.0.0.0"},
		"one address":            {"10.0.0.7/32", "10.0.0.7", "10.0.0.6 10.0.0.8"},
		"prefix with host bits":  {"10.0.0.99/24", "10.0.0.0 10.0.0.255", "9.255.255.255 10.0.1.0"},
		"none":                   {"", "", "10.0.0.1"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			table := New(nftables.TableFamilyIPv4).Hook(names)
			for p := range strings.FieldsSeq(tt.subnets) {
				table.PutSubnet(netip.MustParsePrefix(p))
			}
			for addrs, want := range map[string]bool{tt.within: true, tt.without: false} {
				for a := range strings.FieldsSeq(addrs) {
					if _, got := table.Sets[Subnets].find(string(netip.MustParseAddr(a).AsSlice())); got != want {
						t.Errorf("%s is in: %t, want %t", a, got, want)
					}
				}
			}
		})
	}
}

// If a key is put twice, the last value wins.
func TestPutReplacesValue(t *testing.T) {
	table := New(nftables.TableFamilyIPv4).Hook(names)
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 7}
	table.PutOrigin(mac, 7<<16)
	table.PutOrigin(mac, 8<<16)
	table.PutPeer(mac, netip.MustParseAddr("192.0.2.2"))
	table.PutPeer(mac, netip.MustParseAddr("192.0.2.2"))
	if got, want := table.String(), "homes 02:00:00:00:00:07 . 192.0.2.2\norigin 02:00:00:00:00:07 : 0x80000\npeers 192.0.2.2\n"; got != want {
		t.Errorf("the table contains\n%swant\n%s", got, want)
	}
}
