package network

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/network"
)

// pretty writes a network with its services and tasks in human-readable form.
func pretty(w io.Writer, v view, now time.Time) {
	line := render.Fields(w)
	n := docker.NetworkOf(v.GetNetwork())
	line("ID", n.ID)
	line("Name", n.Name)
	if len(n.Labels) > 0 {
		fmt.Fprintln(w, "Labels:")
	}
	for _, label := range human.Pairs(n.Labels) {
		fmt.Fprintf(w, " %s\n", command.Printable(label))
	}
	line("Created", human.Ago(v.GetNetwork().GetCreatedAt(), now))
	line("Internal", n.Internal)
	for _, option := range human.Pairs(n.Options) {
		line("Option", strings.TrimSuffix(option, "="))
	}
	for _, c := range n.IPAM.Config {
		line("Subnet", c.Subnet)
		if c.IPRange.IsValid() {
			line(" Range", c.IPRange)
		}
		if c.Gateway.IsValid() {
			line(" Gateway", c.Gateway)
		}
		for _, k := range slices.Sorted(maps.Keys(c.AuxAddress)) {
			line(" "+k, c.AuxAddress[k])
		}
	}
	for _, m := range v.Members {
		line("Container", m.GetContainerName()+" "+strings.Join(m.GetEndpoint().GetAddresses(), " "))
	}
	if len(v.Users) > 0 {
		fmt.Fprintln(w, "Services:")
	}
	without := "the addresses of its tasks"
	if network.IsPredefined(n.ID) {
		without = "no address of its own"
	}
	for _, u := range v.Users {
		line(" "+u.GetName(), cmp.Or(strings.Join(u.GetVirtual(), " "), without))
		for _, t := range u.GetTasks() {
			nodeName := cmp.Or(v.nodes.names[t.GetNodeId()], id.Short(t.GetNodeId()))
			line("  "+t.GetName(), strings.Join(t.GetAddresses(), " ")+" on "+nodeName)
		}
	}
}
