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
		"only a name":         {with(), ""},
		"all of it":           {with(subnet("10.1.0.0/24", "10.1.0.128/25", "10.1.0.129"), subnet("fd00:1::/64", "")), ""},
		"IPv6 alone":          {&clusterpb.NetworkSpec{Name: "back", Ipv4: new(false), Ipv6: true}, ""},
		"IPv6 by its subnet":  {&clusterpb.NetworkSpec{Name: "back", Ipv4: new(false), Subnets: with(subnet("fd00:1::/64", "")).GetSubnets()}, ""},
		"a free text a label": {&clusterpb.NetworkSpec{Name: "back", Labels: map[string]string{"a": "b\nc"}}, ""},

		"no name":               {&clusterpb.NetworkSpec{}, `network name "": use 1 to 63 letters`},
		"a dot":                 {&clusterpb.NetworkSpec{Name: "back.net"}, `network name "back.net"`},
		"a name of Docker's":    {&clusterpb.NetworkSpec{Name: "host"}, `network name "host": the name has a special meaning`},
		"a bad label":           {&clusterpb.NetworkSpec{Name: "back", Labels: map[string]string{"a b": ""}}, `network label "a b"`},
		"published ports":       {&clusterpb.NetworkSpec{Name: "mesh", Ingress: true, Ipv6: true}, ""},
		"their name":            {&clusterpb.NetworkSpec{Name: "ingress"}, "network name ingress: reserved for the ingress network"},
		"ports of nowhere":      {&clusterpb.NetworkSpec{Name: "mesh", Ingress: true, Internal: true}, "is the ingress network, so it cannot be internal"},
		"ports of a node":       {&clusterpb.NetworkSpec{Name: "mesh", Ingress: true, Local: true}, "so it cannot be a bridge network"},
		"ports to enter":        {&clusterpb.NetworkSpec{Name: "mesh", Ingress: true, Attachable: true}, "so it cannot be attachable"},
		"ports for nobody":      {&clusterpb.NetworkSpec{Name: "mesh", Ingress: true, Options: map[string]string{"policy": "deny"}}, "so it cannot be a network with a policy"},
		"an unknown option":     {&clusterpb.NetworkSpec{Name: "back", Options: map[string]string{"colour": "red"}}, `network option "colour" is unknown; valid options: `},
		"neither family":        {&clusterpb.NetworkSpec{Name: "back", Ipv4: new(false)}, "network back has neither IPv4 nor IPv6"},
		"a subnet not wanted":   {&clusterpb.NetworkSpec{Name: "back", Ipv4: new(false), Ipv6: true, Subnets: with(subnet("10.1.0.0/24", "")).GetSubnets()}, "subnet 10.1.0.0/24: network back has IPv4 disabled"},
		"two of a family":       {with(subnet("10.1.0.0/24", ""), subnet("10.2.0.0/24", "")), "subnets 10.1.0.0/24 and 10.2.0.0/24: a network can have only one per address family"},
		"no subnet":             {with(subnet("", "")), `subnet "": use a prefix such as 10.1.0.0/24`},
		"host bits":             {with(subnet("10.1.0.1/24", "")), "subnet 10.1.0.1/24: use 10.1.0.0/24"},
		"another form":          {with(subnet("fd00:0:0:1::/64", "")), ""},
		"not the one form":      {with(subnet("FD00::/64", "")), "subnet FD00::/64: use fd00::/64"},
		"loopback":              {with(subnet("127.1.0.0/16", "")), "subnet 127.1.0.0/16 overlaps 127.0.0.0/8, which is for loopback"},
		"multicast":             {with(subnet("239.0.0.0/24", "")), "overlaps 224.0.0.0/3"},
		"link-local":            {with(subnet("fe80::/64", "")), "overlaps fe80::/10"},
		"the tunnels":           {with(subnet("169.254.128.0/24", "")), "overlaps 169.254.0.0/16, which is used by muster's data path and by cloud providers"},
		"the tunnels of IPv6":   {with(subnet("fd6d:7573::/32", "")), "overlaps fd6d:7573:7465:7200::/62"},
		"the encrypted tunnels": {with(subnet("fd6d:7573:7465:7202::/64", "")), "which is used by muster's data path"},
		"most of IPv6":          {with(subnet("2000::/3", "")), "subnet 2000::/3 is too large: use a /32 or smaller"},
		"much of IPv4":          {with(subnet("32.0.0.0/3", "")), "subnet 32.0.0.0/3 is too large: use a /8 or smaller"},
		"all of 10":             {with(subnet("10.0.0.0/8", "")), ""},
		"all addresses":         {with(subnet("0.0.0.0/0", "")), "subnet 0.0.0.0/0 overlaps"},
		"no room":               {with(subnet("10.1.0.0/30", "")), "subnet 10.1.0.0/30 has room for 1 tasks and services, at least 2 are needed"},
		"no room in the range":  {with(subnet("10.1.0.0/24", "10.1.0.7/32")), "has room for 0 tasks"},
		"all reserved":          {with(subnet("10.1.0.0/29", "", "10.1.0.2", "10.1.0.3", "10.1.0.4", "10.1.0.5")), "has room for 1 tasks"},
		"range outside":         {with(subnet("10.1.0.0/24", "10.2.0.0/25")), "range 10.2.0.0/25 is not in subnet 10.1.0.0/24"},
		"range too wide":        {with(subnet("10.1.0.0/24", "10.1.0.0/16")), "range 10.1.0.0/16 is not in subnet 10.1.0.0/24"},
		"range that is none":    {with(subnet("10.1.0.0/24", "10.1.0.9")), `range "10.1.0.9": use a prefix`},
		"reserved outside":      {with(subnet("10.1.0.0/24", "", "10.2.0.1")), "reserved address 10.2.0.1 is not in subnet 10.1.0.0/24"},
		"reserved that is none": {with(subnet("10.1.0.0/24", "", "router")), `reserved address "router": use an IP address of subnet 10.1.0.0/24`},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) { refusedWith(t, ValidateNetwork(tt.spec), tt.want) })
	}
}

func refusedWith(t *testing.T, err error, want string) {
	t.Helper()
	if want == "" && err != nil || want != "" && (!errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), want)) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestNetworksOfAService(t *testing.T) {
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
		"two, with names alike":   {[]*clusterpb.AttachmentSpec{in("front", "www", "api_2"), in("back", "www")}, ""},
		"as many as can be":       {many[1:], ""},
		"too many":                {many, "33 networks: a task can be attached to at most 32"},
		"without a name":          {[]*clusterpb.AttachmentSpec{in("")}, `network name ""`},
		"of published ports":      {[]*clusterpb.AttachmentSpec{in("ingress")}, "network ingress cannot be named"},
		"one twice":               {[]*clusterpb.AttachmentSpec{in("back"), in("front"), in("back")}, "network back is specified twice"},
		"addresses":               {at("10.1.0.9", "fd00::9"), ""},
		"two of a family":         {at("10.1.0.9", "10.1.0.8"), "addresses 10.1.0.9 and 10.1.0.8 in network back: a service can have only one per address family"},
		"an address that is none": {at("db"), `address "db" in network back: use an IP address`},
		"another form of one":     {at("fd00::0"), `address "fd00::0" in network back`},
		"a domain as an alias":    {[]*clusterpb.AttachmentSpec{in("back", "db.example.com")}, ""},
		"an empty label":          {[]*clusterpb.AttachmentSpec{in("back", "db..com")}, "or a domain name"},
		"the name of a slot":      {[]*clusterpb.AttachmentSpec{in("back", "db.1")}, "are reserved for task names"},
		"the name of all tasks":   {[]*clusterpb.AttachmentSpec{in("back", "tasks.db")}, `alias "tasks.db": tasks.NAME`},
		"an alias twice":          {[]*clusterpb.AttachmentSpec{in("back", "db", "DB")}, "alias DB is given twice in network back"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			s := valid()
			s.Task.Networks = tt.networks
			refusedWith(t, ValidateService(s), tt.want)
		})
	}
}

func TestNoAddressWithoutOne(t *testing.T) {
	s := valid()
	s.EndpointMode = clusterpb.ServiceSpec_ENDPOINT_MODE_DNSRR
	s.Task.Networks = []*clusterpb.AttachmentSpec{{Network: "back", Addresses: []string{"10.1.0.9"}}}
	refusedWith(t, ValidateService(s), "address 10.1.0.9 in network back: with endpoint mode dnsrr a service has no virtual IP; use vip")
}

// TestConnection checks that the network limit also applies when a single task is connected to
// networks.
func TestConnection(t *testing.T) {
	task := &clusterpb.Task{Attachments: []*clusterpb.Attachment{{NetworkId: "ingress"}}}
	for i := range maxNetworks + 1 {
		want := ""
		if i == maxNetworks {
			want = "the task is already attached to 32 networks, which is the limit"
		}
		refusedWith(t, ValidateConnection(task, &clusterpb.AttachmentSpec{Network: "side"}), want)
		task.Attachments = append(task.Attachments, &clusterpb.Attachment{NetworkId: fmt.Sprint("x", i)})
	}
}
