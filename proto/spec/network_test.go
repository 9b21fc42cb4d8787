package spec

import (
	"fmt"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func subnet(prefix, of string, reserved ...string) *clusterpb.SubnetSpec {
	s := &clusterpb.SubnetSpec{Subnet: prefix, Range: of, Reserved: make(map[string]string)}
	for _, addr := range reserved {
		s.Reserved[addr] = "router"
	}
	return s
}

func TestValidateNetwork(t *testing.T) {
	with := func(subnets ...*clusterpb.SubnetSpec) *clusterpb.NetworkSpec {
		return &clusterpb.NetworkSpec{Name: "back", Subnets: subnets}
	}
	tests := map[string]struct {
		spec *clusterpb.NetworkSpec
		want string // a substring of the error
	}{
		"only a name":                         {with(), ""},
		"subnets, range and reserved address": {with(subnet("10.1.0.0/24", "10.1.0.128/25", "10.1.0.129"), subnet("fd00:1::/64", "")), ""},
		"IPv6 only":                           {&clusterpb.NetworkSpec{Name: "back", Ipv4: new(false), Ipv6: true}, ""},
		"IPv6 implied by a subnet":            {&clusterpb.NetworkSpec{Name: "back", Ipv4: new(false), Subnets: with(subnet("fd00:1::/64", "")).GetSubnets()}, ""},
		"newline in a label value":            {&clusterpb.NetworkSpec{Name: "back", Labels: map[string]string{"a": "b\nc"}}, ""},

		"no name":                             {&clusterpb.NetworkSpec{}, `network name "": use 1 to 63 letters`},
		"dot in the name":                     {&clusterpb.NetworkSpec{Name: "back.net"}, ""},
		"dot at the end":                      {&clusterpb.NetworkSpec{Name: "back."}, `network name "back."`},
		"predefined name":                     {&clusterpb.NetworkSpec{Name: "host"}, `network name "host": the name has a special meaning`},
		"a bad label":                         {&clusterpb.NetworkSpec{Name: "back", Labels: map[string]string{"a b": ""}}, `network label "a b"`},
		"ingress network":                     {&clusterpb.NetworkSpec{Name: "mesh", Ingress: true, Ipv6: true}, ""},
		"reserved name ingress":               {&clusterpb.NetworkSpec{Name: "ingress"}, "network name ingress: reserved for the ingress network"},
		"internal ingress network":            {&clusterpb.NetworkSpec{Name: "mesh", Ingress: true, Internal: true}, "is the ingress network, so it cannot be internal"},
		"bridge ingress network":              {&clusterpb.NetworkSpec{Name: "mesh", Ingress: true, Local: true}, "so it cannot be a bridge network"},
		"attachable ingress network":          {&clusterpb.NetworkSpec{Name: "mesh", Ingress: true, Attachable: true}, "so it cannot be attachable"},
		"ingress network with a policy":       {&clusterpb.NetworkSpec{Name: "mesh", Ingress: true, Options: map[string]string{"policy": "deny"}}, "so it cannot be a network with a policy"},
		"an unknown option":                   {&clusterpb.NetworkSpec{Name: "back", Options: map[string]string{"colour": "red"}}, `network option "colour" is unknown; valid options: `},
		"neither IPv4 nor IPv6":               {&clusterpb.NetworkSpec{Name: "back", Ipv4: new(false)}, "network back has neither IPv4 nor IPv6"},
		"subnet of a disabled family":         {&clusterpb.NetworkSpec{Name: "back", Ipv4: new(false), Ipv6: true, Subnets: with(subnet("10.1.0.0/24", "")).GetSubnets()}, "subnet 10.1.0.0/24: network back has IPv4 disabled"},
		"two of the same address family":      {with(subnet("10.1.0.0/24", ""), subnet("10.2.0.0/24", "")), "subnets 10.1.0.0/24 and 10.2.0.0/24: a network can have only one per address family"},
		"empty subnet":                        {with(subnet("", "")), `subnet "": use a prefix such as 10.1.0.0/24`},
		"host bits":                           {with(subnet("10.1.0.1/24", "")), "subnet 10.1.0.1/24: use 10.1.0.0/24"},
		"canonical IPv6 prefix":               {with(subnet("fd00:0:0:1::/64", "")), ""},
		"non-canonical IPv6 prefix":           {with(subnet("FD00::/64", "")), "subnet FD00::/64: use fd00::/64"},
		"loopback":                            {with(subnet("127.1.0.0/16", "")), "subnet 127.1.0.0/16 overlaps 127.0.0.0/8, which is for loopback"},
		"multicast":                           {with(subnet("239.0.0.0/24", "")), "overlaps 224.0.0.0/3"},
		"link-local":                          {with(subnet("fe80::/64", "")), "overlaps fe80::/10"},
		"IPv4 tunnel range":                   {with(subnet("169.254.128.0/24", "")), "overlaps 169.254.0.0/16, which is used by muster's data path and by cloud providers"},
		"IPv6 tunnel range":                   {with(subnet("fd6d:7573::/32", "")), "overlaps fd6d:7573:7465:7200::/62"},
		"encrypted tunnel range":              {with(subnet("fd6d:7573:7465:7202::/64", "")), "which is used by muster's data path"},
		"IPv6 subnet too large":               {with(subnet("2000::/3", "")), "subnet 2000::/3 is too large: use a /32 or smaller"},
		"IPv4 subnet too large":               {with(subnet("32.0.0.0/3", "")), "subnet 32.0.0.0/3 is too large: use a /8 or smaller"},
		"largest IPv4 subnet":                 {with(subnet("10.0.0.0/8", "")), ""},
		"all addresses":                       {with(subnet("0.0.0.0/0", "")), "subnet 0.0.0.0/0 overlaps"},
		"subnet too small":                    {with(subnet("10.1.0.0/30", "")), "subnet 10.1.0.0/30 has room for 1 tasks and services, at least 2 are needed"},
		"range too small":                     {with(subnet("10.1.0.0/24", "10.1.0.7/32")), "has room for 0 tasks"},
		"too many reserved addresses":         {with(subnet("10.1.0.0/29", "", "10.1.0.2", "10.1.0.3", "10.1.0.4", "10.1.0.5")), "has room for 1 tasks"},
		"range outside the subnet":            {with(subnet("10.1.0.0/24", "10.2.0.0/25")), "range 10.2.0.0/25 is not in subnet 10.1.0.0/24"},
		"range too wide":                      {with(subnet("10.1.0.0/24", "10.1.0.0/16")), "range 10.1.0.0/16 is not in subnet 10.1.0.0/24"},
		"invalid range":                       {with(subnet("10.1.0.0/24", "10.1.0.9")), `range "10.1.0.9": use a prefix`},
		"reserved address outside the subnet": {with(subnet("10.1.0.0/24", "", "10.2.0.1")), "reserved address 10.2.0.1 is not in subnet 10.1.0.0/24"},
		"invalid reserved address":            {with(subnet("10.1.0.0/24", "", "router")), `reserved address "router": use an IP address of subnet 10.1.0.0/24`},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) { checkInvalid(t, ValidateNetwork(tt.spec), tt.want) })
	}
}

func checkInvalid(t *testing.T, err error, want string) {
	t.Helper()
	if want == "" && err != nil || want != "" && (!errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), want)) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestValidateServiceNetworks(t *testing.T) {
	in := func(network string, aliases ...string) *clusterpb.AttachmentSpec {
		return &clusterpb.AttachmentSpec{Network: network, Aliases: aliases}
	}
	at := func(addrs ...string) []*clusterpb.AttachmentSpec {
		return []*clusterpb.AttachmentSpec{{Network: "back", Addresses: addrs}}
	}
	var many []*clusterpb.AttachmentSpec
	for n := range maxNetworks + 1 {
		many = append(many, in(fmt.Sprintf("net%d", n)))
	}
	tests := map[string]struct {
		networks []*clusterpb.AttachmentSpec
		want     string
	}{
		"same alias in two networks":     {[]*clusterpb.AttachmentSpec{in("front", "www", "api_2"), in("back", "www")}, ""},
		"maximum number of networks":     {many[1:], ""},
		"too many":                       {many, "33 networks: a task can be attached to at most 32"},
		"without a name":                 {[]*clusterpb.AttachmentSpec{in("")}, `network name ""`},
		"ingress network":                {[]*clusterpb.AttachmentSpec{in("ingress")}, "network ingress cannot be named"},
		"duplicate network":              {[]*clusterpb.AttachmentSpec{in("back"), in("front"), in("back")}, "network back is specified twice"},
		"addresses":                      {at("10.1.0.9", "fd00::9"), ""},
		"two of the same address family": {at("10.1.0.9", "10.1.0.8"), "addresses 10.1.0.9 and 10.1.0.8 in network back: a service can have only one per address family"},
		"invalid address":                {at("db"), `address "db" in network back: use an IP address`},
		"non-canonical address":          {at("fd00::0"), `address "fd00::0" in network back`},
		"a domain as an alias":           {[]*clusterpb.AttachmentSpec{in("back", "db.example.com")}, ""},
		"alias with an empty DNS label":  {[]*clusterpb.AttachmentSpec{in("back", "db..com")}, "or a domain name"},
		"alias shadows a slot name":      {[]*clusterpb.AttachmentSpec{in("back", "db.1")}, "are reserved for task names"},
		"alias shadows tasks.NAME":       {[]*clusterpb.AttachmentSpec{in("back", "tasks.db")}, `alias "tasks.db": tasks.NAME`},
		"alias shadows all.tasks.NAME":   {[]*clusterpb.AttachmentSpec{in("back", "All.tasks.db")}, "are reserved for task names"},
		"duplicate alias":                {[]*clusterpb.AttachmentSpec{in("back", "db", "DB")}, "alias DB is given twice in network back"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			s := valid()
			s.Task.Networks = tt.networks
			checkInvalid(t, ValidateService(s), tt.want)
		})
	}
}

func TestDNSRRRejectsRequestedVIP(t *testing.T) {
	s := valid()
	s.EndpointMode = clusterpb.ServiceSpec_ENDPOINT_MODE_DNSRR
	s.Task.Networks = []*clusterpb.AttachmentSpec{{Network: "back", Addresses: []string{"10.1.0.9"}}}
	checkInvalid(t, ValidateService(s), "address 10.1.0.9 in network back: with endpoint mode dnsrr a service has no virtual IP; use vip")
}

// TestValidateConnection checks that the network limit also applies when a single task is connected to
// networks.
func TestValidateConnection(t *testing.T) {
	task := &clusterpb.Task{Attachments: []*clusterpb.Attachment{{NetworkId: "ingress"}}}
	for i := range maxNetworks + 1 {
		want := ""
		if i == maxNetworks {
			want = "the task is already attached to 32 networks, which is the limit"
		}
		checkInvalid(t, ValidateConnection(task, &clusterpb.AttachmentSpec{Network: "side"}), want)
		task.Attachments = append(task.Attachments, &clusterpb.Attachment{NetworkId: fmt.Sprint("x", i)})
	}
}
