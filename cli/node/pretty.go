package node

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/human"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/resource"
)

// writeResources writes the resources that a node offers to tasks.
func writeResources(line func(key string, value any), r *clusterpb.Resources) {
	line(" CPUs", float64(r.GetNanoCpus())/1e9)
	line(" Memory", human.Memory(r.GetMemoryBytes()))
	for _, g := range r.GetGeneric() {
		line(" Generic", resource.Format(g))
	}
}

// writeManagerStatus writes a node's manager status.
func writeManagerStatus(line func(key string, value any), m *swarm.ManagerStatus) {
	line(" Address", m.Addr)
	line(" Reachability", title(string(m.Reachability)))
	leader := "No"
	if m.Leader {
		leader = "Yes"
	}
	line(" Leader", leader)
}

// pretty writes a node in human-readable form.
func pretty(w io.Writer, v *controlpb.NodeView, now time.Time) {
	n := docker.NodeOf(v)
	line := render.Fields(w)
	labels := func(name string, m map[string]string) {
		if len(m) == 0 {
			return
		}
		fmt.Fprintf(w, "%s:\n", name)
		for _, k := range slices.Sorted(maps.Keys(m)) {
			fmt.Fprintf(w, " - %s\n", command.Printable(k+"="+m[k]))
		}
	}
	line("ID", n.ID)
	line("Hostname", n.Description.Hostname)
	labels("Labels", n.Spec.Labels)
	for _, taint := range n.Spec.Taints {
		line("Taint", taint)
	}
	line("Joined", human.Ago(v.GetNode().GetCreatedAt(), now))
	line("Role", n.Spec.Role)
	fmt.Fprintln(w, "Status:")
	line(" State", title(string(n.Status.State)))
	line(" Since", human.Ago(v.GetNode().GetStatus().GetSince(), now))
	line(" Message", n.Status.Message)
	line(" Availability", title(string(n.Spec.Availability)))
	line(" Address", n.Status.Addr)
	line(" Gossip", n.Status.Gossip)
	if n.ManagerStatus != nil {
		fmt.Fprintln(w, "Manager Status:")
		writeManagerStatus(line, n.ManagerStatus)
	}
	fmt.Fprintln(w, "Platform:")
	line(" Operating System", n.Description.Platform.OS)
	line(" Architecture", n.Description.Platform.Architecture)
	line(" Kernel", n.Description.Kernel)
	fmt.Fprintln(w, "Resources:")
	writeResources(line, v.GetNode().GetDescription().GetResources())
	fmt.Fprintln(w, "Engine:")
	line(" Version", n.Description.Engine.EngineVersion)
	line(" containerd", n.Description.Engine.ContainerdVersion)
	labels("Engine Labels", n.Description.Engine.Labels)
	if len(n.Images) > 0 {
		fmt.Fprintln(w, "Images:")
	}
	for _, i := range n.Images {
		fmt.Fprintf(w, " - %s (%s)\n", command.Printable(i.Name), human.Size(i.Size))
	}
}
