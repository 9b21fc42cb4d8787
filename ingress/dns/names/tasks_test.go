package names

import (
	"testing"

	"github.com/miekg/dns"
)

// clusterUpdate returns a message broker service, mq. Its slot 1 is serving and being replaced, slot 2 is starting, and
// slot 3 has no address yet. The stacks prod and stage use the same hostnames.
func clusterUpdate() *Update {
	shared := func(name string) Key { return Key{Network: "shared", Name: name} }
	host := func(name, addr string) []Endpoint { return []Endpoint{{Slot: "1", Hostname: name, Addrs: addrs(addr)}} }
	return &Update{
		Whole: true, Networks: []Network{{ID: "shared"}, {ID: "private"}},
		Services: []Service{
			{
				Key: shared("mq"), Aliases: []string{"broker"}, Virtual: addrs("10.1.0.250"),
				Endpoints: []Endpoint{{Slot: "1", Task: "old", Hostname: "mq-1", Addrs: addrs("10.1.0.1")}},
				Unready: []Endpoint{
					{Slot: "1", Task: "new", Hostname: "mq-1", Addrs: addrs("10.1.0.11")},
					{Slot: "2", Task: "two", Hostname: "MQ-2.example.com", Addrs: addrs("10.1.0.2")},
					{Hostname: "mq-3"},
				},
			},
			{Key: shared("boot"), Unready: []Endpoint{{Slot: "node-b", Addrs: addrs("10.1.0.3")}}},
			{Key: shared("a"), Endpoints: host("mq", "10.1.0.4"), Unready: host("broker", "10.1.0.5")},
			{Key: shared("b"), Endpoints: host("mq.2", "10.1.0.6")},
			{Key: shared("box"), Container: true, Aliases: []string{"mq-1"}, Endpoints: []Endpoint{{Addrs: addrs("10.1.0.7")}}},
			{Key: shared("prod_kv"), Stack: "prod", Aliases: []string{"kv"}, Endpoints: host("kv-1", "10.1.1.1"), Unready: host("kv-2", "10.1.1.2")},
			{Key: shared("prod_x"), Stack: "prod", Endpoints: host("db", "10.1.1.3"), Unready: host("db-1", "10.1.1.4")},
			{Key: shared("prod_y"), Stack: "prod", Endpoints: host("tasks.db", "10.1.1.5"), Unready: host("db.1", "10.1.1.6")},
			{Key: shared("prod_z"), Stack: "prod", Endpoints: host("all.tasks.db", "10.1.1.7"), Unready: host("1.db", "10.1.1.8")},
			{Key: shared("stage_store"), Stack: "stage", Endpoints: host("kv-1", "10.1.2.1"), Unready: append(host("kv", "10.1.2.2"), Endpoint{Hostname: "kv-2"})},
			{Key: Key{Network: "private", Name: "stage_db"}, Stack: "stage", Aliases: []string{"db"}, Endpoints: host("db-1", "10.2.0.1")},
		},
		Clients: []Client{
			{ID: "plain", Networks: []string{"shared"}},
			{ID: "stage", Stack: "stage", Networks: []string{"shared"}},
			{ID: "removed", Stack: "gone", Removed: true, Networks: []string{"shared"}},
		},
	}
}

func TestNamesOfTasks(t *testing.T) {
	tab := table(t, clusterUpdate())
	for _, tt := range []struct{ client, name, want string }{
		// Only ready tasks get the service's traffic.
		{"plain", "tasks.mq", "A 10.1.0.1/0"},
		{"plain", "boot", "nodata"},
		{"plain", "all.tasks.broker", "A 10.1.0.1/0, A 10.1.0.11/0, A 10.1.0.2/0"},
		{"plain", "all.tasks.example.com", "others"},
		// A task's name resolves before the task is ready, unless a ready task has the same name.
		{"plain", "mq.1", "A 10.1.0.1/0"},
		{"plain", "mq.2", "A 10.1.0.2/0"},
		{"plain", "mq.3", "nxdomain"},
		{"plain", "node-b.boot", "A 10.1.0.3/0"},
		{"plain", "mq.1.new", "A 10.1.0.11/0"},
		{"plain", "mq.1.com", "others"},
		{"plain", "mq-1", "A 10.1.0.1/0"},
		{"plain", "mq-2.Example.com", "A 10.1.0.2/0"},
		{"plain", "mq-3", "nxdomain"},
		{"plain", "mq-4", "others"},
		// A service's names take precedence over hostnames.
		{"plain", "mq", "A 10.1.0.250/1"},
		{"plain", "broker", "A 10.1.0.250/1"},
		{"plain", "kv", "A 10.1.1.1/0"},
		// A stack's own names hide the hostnames and aliases of other stacks.
		{"plain", "kv-1", "A 10.1.1.1/0, A 10.1.2.1/0"},
		{"stage", "kv-1", "A 10.1.2.1/0"},
		{"stage", "kv-2", "nxdomain"},
		{"stage", "kv", "A 10.1.2.2/0"},
		{"stage", "db", "others"},
		{"stage", "db-1", "others"},
		{"stage", "tasks.db", "others"},
		{"stage", "all.tasks.db", "others"},
		{"stage", "db.1", "others"},
		{"stage", "1.db", "others"},
		{"plain", "db.1", "A 10.1.1.6/0"},
		{"stage", "mq-1", "A 10.1.0.1/0"},
		{"removed", "kv-1", "others"},
	} {
		q := dns.Question{Name: tt.name + ".", Qtype: dns.TypeA, Qclass: dns.ClassINET}
		if got := formatAnswer(tab.Answer(tab.Client(tt.client), q)); got != tt.want {
			t.Errorf("%s resolves %s to %q, want %q", tt.client, tt.name, got, tt.want)
		}
	}
	reverse := dns.Question{Name: "2.0.1.10.in-addr.arpa.", Qtype: dns.TypePTR, Qclass: dns.ClassINET}
	if got := formatAnswer(tab.Answer(tab.Client("plain"), reverse)); got != "PTR 2.mq./1" {
		t.Errorf("the address of an unready task resolves to %q", got)
	}
}

func TestHostnameIsRemovedWithItsTask(t *testing.T) {
	q := dns.Question{Name: "mq-3.", Qtype: dns.TypeA, Qclass: dns.ClassINET}
	tab := table(t, clusterUpdate())
	if !tab.Answer(tab.Client("plain"), q).Ours {
		t.Fatal("mq-3 is unknown before its task is removed")
	}
	tab = table(t, clusterUpdate(), &Update{Services: []Service{{Key: Key{Network: "shared", Name: "mq"}}}})
	if a := tab.Answer(tab.Client("plain"), q); a.Ours {
		t.Errorf("mq-3 is still known: %s", formatAnswer(a))
	}
}
