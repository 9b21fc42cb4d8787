package recovery

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/eventstream"
	"github.com/muster/muster/cli/render"
	recoverypb "github.com/muster/muster/proto/recovery/v1"
)

// writePreview describes the state that a recovery keeps and loses. The wording is valid both
// before and after the recovery.
func writePreview(w io.Writer, p *recoverypb.Preview) error {
	fmt.Fprintf(w, "Cluster %s, as of %s.\n\n", command.Printable(p.GetClusterId()), p.GetLastWrite().AsTime().Local().Format(time.RFC3339))
	if err := writeNodes(w, p.GetNodes()); err != nil {
		return err
	}
	fmt.Fprintln(w, lossSummary(p))
	if lost := p.GetLost(); len(lost) > 0 {
		fmt.Fprintln(w, "Most recent lost writes:")
		for _, e := range lost {
			fmt.Fprintln(w, "  "+command.Printable(eventstream.Line(e)))
		}
	}
	var tasks []string
	for _, service := range slices.Sorted(maps.Keys(p.GetUnknownTasks())) {
		tasks = append(tasks, fmt.Sprintf("%d of %s", p.GetUnknownTasks()[service], service))
	}
	writeList(w, "Tasks that are newer than this state are removed", tasks)
	writeList(w, "Moves and removals of these volumes are cancelled", p.GetVolumes())
	writeLines(w, "These later changes are kept, and the older copies stay superseded", p.GetLaterChoices())
	writeLines(w, "This data is restored from its newest backup", p.GetRestores())
	writeLines(w, "The volumes' backups were taken at", p.GetBackupAges())
	writeLines(w, "This data is not restored", p.GetUnprotected())
	writeLines(w, `These volumes start empty, because their backups are off ("muster swarm restore" without --rehearse lets them wait)`, p.GetEmptyVolumes())
	writeLines(w, "Unreachable or removed nodes have volume data", p.GetVolumeWarnings())
	var unconfirmed []string
	for _, r := range p.GetNodes() {
		if r.GetDoubt() != "" {
			unconfirmed = append(unconfirmed, nameOf(r))
		}
	}
	writeList(w, `The removal of these nodes could not be confirmed. They remain workers until you run "muster node rm --force" or "muster node promote"`, unconfirmed)
	if p.GetRaisesFormat() {
		fmt.Fprintln(w, `The state format is upgraded, as with "muster swarm upgrade --finalize".`)
	}
	fmt.Fprintln(w)
	return nil
}

func writeLines(w io.Writer, heading string, lines []string) {
	if len(lines) > 0 {
		fmt.Fprintln(w, heading+":")
	}
	for _, line := range lines {
		fmt.Fprintln(w, "  "+command.Printable(line))
	}
}

func writeList(w io.Writer, heading string, items []string) {
	if len(items) > 0 {
		fmt.Fprintf(w, "%s: %s.\n", heading, command.Printable(strings.Join(items, ", ")))
	}
}

func lossSummary(p *recoverypb.Preview) string {
	switch {
	case p.GetComplete():
		return "No acknowledged write is lost."
	case len(p.GetLost()) > 0 || slices.ContainsFunc(p.GetNodes(), (*recoverypb.NodeReport).GetAhead):
		return "There were later writes, which are lost."
	}
	return "No reachable node has seen a later write. If the lost managers committed one, it is lost."
}

func writeNodes(w io.Writer, nodes []*recoverypb.NodeReport) error {
	if len(nodes) == 0 {
		return nil
	}
	var rows []render.Row
	for _, r := range nodes {
		n, was := r.GetNode(), "worker"
		if n.GetManager() {
			was = "manager"
		}
		rows = append(rows, render.Row{"Node": nameOf(r), "Address": n.GetAddr(), "Role": was, "Status": nodeStatus(r)})
	}
	table := render.Table{{Field: "Node", Header: "NODE"}, {Field: "Address", Header: "ADDRESS"}, {Field: "Role", Header: "ROLE"}, {Field: "Status", Header: "STATUS"}}
	if err := table.Write(w, "", rows); err != nil {
		return err
	}
	fmt.Fprintln(w)
	return nil
}

func nameOf(r *recoverypb.NodeReport) string {
	return cmp.Or(r.GetNode().GetHostname(), r.GetNode().GetId())
}

// outcome summarizes a recovery's effect on the cluster. It omits details that can change each time
// the nodes are queried.
func outcome(p *recoverypb.Preview) []string {
	lines := append([]string{lossSummary(p), p.GetRefusal()}, p.GetEmptyVolumes()...)
	for _, r := range p.GetNodes() {
		lines = append(lines, fmt.Sprint(r.GetNode().GetId(), r.GetAdded(), r.GetRemoval() != "", r.GetDoubt() != ""))
	}
	return slices.Sorted(slices.Values(lines))
}

func nodeStatus(r *recoverypb.NodeReport) string {
	status := "reachable"
	switch {
	case r.GetRemoval() != "":
		return "is removed: " + r.GetRemoval()
	case r.GetErr() != "":
		status = "unreachable: " + r.GetErr()
	case r.GetAhead():
		status = "reachable, has seen later writes"
	}
	if r.GetDoubt() != "" {
		status += "; " + r.GetDoubt() + " reports this node as removed"
	}
	if r.GetAdded() {
		return "joined later, is added as a worker; " + status
	}
	return status
}
