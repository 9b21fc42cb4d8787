package names

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/miekg/dns"
)

// kubeUpdate returns the Services and pods of the namespaces shop and blog.
func kubeUpdate() *Update {
	in := func(name string) Key { return Key{Network: "k", Name: name} }
	ports := []Port{{Name: "http", Protocol: "tcp", Port: 8111}, {Name: "dns", Protocol: "udp", Port: 53}}
	pods := []Endpoint{
		{Addrs: addrs("10.1.0.11 fd01::11"), Hostname: "db-0", Targets: []uint16{80, 53}},
		{Addrs: addrs("10.1.0.12"), Targets: []uint16{81, 0}},
	}
	return &Update{
		Whole:    true,
		Networks: []Network{{ID: "k", Subnets: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/24")}}},
		Services: []Service{
			{Key: in("web.shop.svc.cluster.local"), Balancer: true, Virtual: addrs("10.1.0.254"), Ports: ports, Endpoints: pods},
			{Key: in("db.shop.svc.cluster.local"), Balancer: true, Ports: ports, Endpoints: pods},
			{Key: in("peers.blog.svc.cluster.local"), Balancer: true, Endpoints: []Endpoint{{Addrs: addrs("10.1.0.21"), Hostname: "wp"}}},
			{Key: in("empty.shop.svc.cluster.local"), Balancer: true, Ports: ports},
			{Key: in("shop_db"), Stack: "shop", Endpoints: []Endpoint{{Slot: "1", Addrs: addrs("10.1.0.11"), Hostname: "db-0"}}},
			{Key: in("blog_wp"), Stack: "blog", Endpoints: []Endpoint{{Slot: "1", Addrs: addrs("10.1.0.21"), Hostname: "wp"}}},
			{Key: in("legacy"), Virtual: addrs("10.1.0.253")},
		},
		Clients: []Client{
			{ID: "pod", Networks: []string{"k"}, Stack: "shop", Pod: true},
			{ID: "task", Networks: []string{"k"}},
			{ID: "elsewhere"},
		},
	}
}

func TestKubernetesNames(t *testing.T) {
	tab := table(t, kubeUpdate())
	for _, tt := range []struct{ client, question, want string }{
		{"pod", "web.shop.svc.$ A", "A 10.1.0.254/1"},
		{"pod", "WEB.Shop.svc.$ A", "A 10.1.0.254/1"},
		{"pod", "web.shop.svc.$ AAAA", "nodata"},
		{"pod", "db.shop.svc.$ A", "A 10.1.0.11/0, A 10.1.0.12/0"},
		{"pod", "empty.shop.svc.$ A", "nxdomain"},
		{"pod", "db-0.db.shop.svc.$ AAAA", "AAAA fd01::11/0"},
		{"pod", "db-1.db.shop.svc.$ A", "nxdomain"},
		{"pod", "10-1-0-12.db.shop.svc.$ A", "A 10.1.0.12/0"},
		{"pod", "fd01--11.db.shop.svc.$ AAAA", "AAAA fd01::11/0"},
		{"pod", "10-1-0-99.db.shop.svc.$ A", "nxdomain"},
		{"pod", "10-1-0-99.shop.pod.$ A", "A 10.1.0.99/1"},
		{"pod", "_http._tcp.web.shop.svc.$ SRV", "SRV 0 1 8111 web.shop.svc.$/1"},
		{"pod", "_http._tcp.web.shop.svc.$ A", "nodata"},
		{"pod", "_http._udp.web.shop.svc.$ SRV", "nxdomain"},
		{"pod", "_http._tcp.db.shop.svc.$ SRV", "SRV 0 1 80 db-0.db.shop.svc.$/0, SRV 0 1 81 10-1-0-12.db.shop.svc.$/0"},
		{"pod", "_dns._udp.db.shop.svc.$ SRV", "SRV 0 1 53 db-0.db.shop.svc.$/0"},
		{"pod", "peers.blog.svc.$ SRV", "SRV 0 1 0 wp.peers.blog.svc.$/0"},
		{"pod", "254.0.1.10.in-addr.arpa. PTR", "PTR web.shop.svc.$/1"},
		{"pod", "11.0.1.10.in-addr.arpa. PTR", "PTR db-0.db.shop.svc.$/1"},
		{"pod", "kube-dns.kube-system.svc.$ A", "A 127.0.0.11/1"},
		{"pod", "kubernetes.default.svc.$ A", "A 127.0.0.12/1"},
		{"task", "kube-dns.kube-system.svc.$ A", "others"},
		// A pod's search list appends cluster suffixes to an external name. The resulting names are never forwarded.
		{"pod", "example.com.shop.svc.$ A", "nxdomain"},
		{"pod", "a.b.c.web.shop.svc.$ A", "nxdomain"},
		{"pod", "example.com.$ A", "nxdomain"},
		{"pod", "$ SOA", "nxdomain"},
		{"pod", "example.com. A", "others"},
		{"pod", "mycluster.local. A", "others"},
		// A bare name does not reach another namespace.
		{"pod", "wp. A", "others"},
		{"pod", "blog_wp. A", "others"},
		{"pod", "tasks.blog_wp. A", "others"},
		{"pod", "db-0. A", "A 10.1.0.11/0"},
		{"pod", "legacy. A", "A 10.1.0.253/1"},
		{"task", "web.shop.svc.$ A", "A 10.1.0.254/1"},
		{"task", "other.shop.svc.$ A", "others"},
		{"elsewhere", "web.shop.svc.$ A", "others"},
	} {
		name, qtype, _ := strings.Cut(strings.ReplaceAll(tt.question, "$", "cluster.local."), " ")
		got := formatAnswer(tab.Answer(tab.Client(tt.client), dns.Question{Name: name, Qtype: dns.StringToType[qtype], Qclass: dns.ClassINET}))
		if want := strings.ReplaceAll(tt.want, "$", "cluster.local."); got != want {
			t.Errorf("%s, %s %s: %s, want %s", tt.client, name, qtype, got, want)
		}
	}
}
