package nodes

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Inventory lists a node's resources in the kernel and in containerd, one per line: "process
// containerd", "mount /…", "link veth12", "address …", "route …", "rule …", "nft …", "cgroup …",
// "container …". If several resources have the same description, the line appears once for each.
type Inventory []string

// Minus returns the entries of inv that are not in other.
func (inv Inventory) Minus(other Inventory) Inventory {
	have := map[string]int{}
	for _, line := range other {
		have[line]++
	}
	var more Inventory
	for _, line := range inv {
		if have[line]--; have[line] < 0 {
			more = append(more, line)
		}
	}
	return more
}

// OfTasks keeps the kinds of resources that tasks create. It filters only by kind, so call it on the result of Minus.
// Rules and routes are excluded, because they also refer to other nodes and their tasks.
func (inv Inventory) OfTasks() (found Inventory) {
	for _, thing := range inv {
		kind, _, _ := strings.Cut(thing, " ")
		if slices.Contains([]string{"process", "mount", "netns", "link", "cgroup", "container"}, kind) {
			found = append(found, thing)
		}
	}
	return found
}

// Beyond lists the kinds of resources that are more numerous in inv than in the other inventory. It compares only
// counts, because the text of rules, routes and nftables set elements changes when a node of the cluster is replaced.
func (inv Inventory) Beyond(other Inventory) (more Inventory) {
	count := func(inv Inventory) map[string]int {
		n := make(map[string]int)
		for _, thing := range inv {
			words := strings.Fields(thing)
			if words[0] == "nft" {
				n[strings.Join(words[:min(5, len(words))], " ")]++ // one count per nftables object, such as a set
				continue
			}
			n[words[0]]++
		}
		return n
	}
	had := count(other)
	for kind, n := range count(inv) {
		if n > had[kind] {
			more = append(more, fmt.Sprintf("%s: %d, were %d", kind, n, had[kind]))
		}
	}
	slices.Sort(more)
	return more
}

// String returns one line per entry.
func (inv Inventory) String() string { return strings.Join(inv, "\n") }

// Inventory lists the node's current resources.
func (n *Node) Inventory() Inventory {
	n.rack.t.Helper()
	inv, err := n.inventory()
	if err != nil {
		n.rack.t.Fatalf("inventory of %s: %v", n.Name, err)
	}
	return inv
}

// Leftovers lists the resources that the node has gained since it was booted. To find the leftovers
// of some services while the daemon runs, subtract an Inventory taken before they were created:
// n.Inventory().Minus(before).
func (n *Node) Leftovers() Inventory {
	n.rack.t.Helper()
	return n.Inventory().Minus(n.base)
}

// inventory queries every source in turn. It skips the network resources if the node's network namespace has been
// deleted.
func (n *Node) inventory() (Inventory, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	var inv Inventory
	processes, err := n.Processes()
	if err != nil {
		return nil, err
	}
	for _, p := range processes {
		if len(p.Args) == 0 || p.runs("nsenter") {
			continue
		}
		inv = append(inv, "process "+filepath.Base(p.Args[0]))
	}
	mounts, err := mountsBelow(n.Dir)
	if err != nil {
		return nil, err
	}
	for _, m := range mounts {
		inv = append(inv, "mount "+m)
	}
	cgroups, err := cgroupsBelow(n.Cgroup())
	if err != nil {
		return nil, err
	}
	for _, c := range cgroups {
		// Skip the configured parent of the containers' cgroups. It is created with the first container and is
		// never removed.
		if !strings.HasSuffix(c, n.Cgroup()) {
			inv = append(inv, "cgroup "+c)
		}
	}
	containers, err := n.containers(ctx)
	if err != nil {
		return nil, err
	}
	inv = append(inv, containers...)
	if n.exists() {
		network, err := n.network(ctx)
		if err != nil {
			return nil, err
		}
		inv = append(inv, network...)
	}
	slices.Sort(inv)
	return inv, nil
}

// network lists links, addresses, routes, rules and nftables objects.
func (n *Node) network(ctx context.Context) (Inventory, error) {
	var inv Inventory
	for _, q := range []struct{ kind, args string }{
		{"link", "-o link show"},
		{"address", "-o addr show"},
		{"route", "-4 route show table all"},
		{"route", "-6 route show table all"},
		{"rule", "-4 rule show"},
		{"rule", "-6 rule show"},
	} {
		out, err := n.Output(ctx, "ip", strings.Fields(q.args)...)
		if err != nil {
			return nil, err
		}
		for line := range strings.Lines(out) {
			if text := stripVolatile(q.kind, line); text != "" {
				inv = append(inv, q.kind+" "+text)
			}
		}
	}
	out, err := n.Output(ctx, "nft", "--json", "--stateless", "list", "ruleset")
	if err != nil {
		return nil, err
	}
	rules, err := ruleset(out)
	return append(inv, rules...), err
}

// stripVolatile returns a line of ip(8) output without the volatile parts: indexes, lifetimes and
// carrier state. It returns "" for entries that the kernel adds automatically shortly after a link
// comes up or while forwarding is enabled: multicast and anycast routes, and the uplink's
// link-local address.
func stripVolatile(kind, line string) string {
	fields := strings.Fields(strings.ReplaceAll(line, `\`, " "))
	switch {
	case len(fields) < 2 || slices.Contains(fields, "multicast") || slices.Contains(fields, "anycast"):
		return ""
	case slices.Contains(fields, uplink) && slices.ContainsFunc(fields, func(f string) bool { return strings.HasPrefix(f, "fe80::") }):
		return ""
	case kind == "link":
		name, _, _ := strings.Cut(strings.TrimSuffix(fields[1], ":"), "@")
		return name
	case kind == "address":
		if len(fields) < 4 {
			return ""
		}
		return fields[1] + " " + fields[3]
	case kind == "route":
		fields = slices.DeleteFunc(fields, func(f string) bool { return f == "linkdown" || f == "dead" })
	}
	return strings.Join(fields, " ")
}

// ruleset turns nft's JSON into a line for each table, chain, rule, set, and
// element of a set.
func ruleset(text string) (Inventory, error) {
	var listing struct {
		Nftables []map[string]map[string]any `json:"nftables"`
	}
	if err := json.Unmarshal([]byte(text), &listing); err != nil {
		return nil, fmt.Errorf("parse nft output: %w", err)
	}
	var inv Inventory
	for _, item := range listing.Nftables {
		for kind, fields := range item {
			if kind == "metainfo" {
				continue
			}
			elements, _ := fields["elem"].([]any)
			name, err := objectName(kind, fields)
			if err != nil {
				return nil, err
			}
			inv = append(inv, "nft "+kind+" "+name)
			for _, e := range elements {
				b, err := json.Marshal(e)
				if err != nil {
					return nil, err
				}
				inv = append(inv, "nft element "+name+" "+string(b))
			}
		}
	}
	return inv, nil
}

// objectName returns an object's location and name. Rules have no name, so their expressions are
// used.
func objectName(kind string, fields map[string]any) (string, error) {
	var parts []string
	for _, key := range []string{"family", "table", "chain", "name"} {
		if v, ok := fields[key]; ok {
			parts = append(parts, fmt.Sprint(v))
		}
	}
	if kind == "rule" {
		expr, err := json.Marshal(fields["expr"])
		if err != nil {
			return "", err
		}
		parts = append(parts, string(expr))
	}
	return strings.Join(parts, " "), nil
}
