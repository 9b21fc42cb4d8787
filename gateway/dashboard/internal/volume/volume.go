package volume

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/client/catalog"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/access"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/event"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/volume"
)

var copies = ui.Content{Template: templates.Named("volume"), Load: loadCopies, Refresh: ui.RefreshSlow}

// namedNodes is the maximum number of nodes that a confirmation lists by name.
const namedNodes = 20

func find(ctx context.Context, r *ui.Request) (s *ui.Subject, err error) {
	s = &ui.Subject{Section: "Volumes", Title: r.Name, EventFilters: []string{"type=volume"}}
	if s.Volume, err = catalog.NewVolumes(r.Conn).Get(ctx, r.Name); err != nil {
		return s, err
	}
	v := s.Volume
	spec, policy := v.GetVolume().GetSpec(), v.GetVolume().GetPolicy()
	s.Path, s.Tabs, s.Object = link(v.Name()).Path, []string{"Overview", "Size"}, access.ObjectOf(event.Volume, spec)
	s.Status, s.Health = status(v, r.Findings()), healthOf(v, r.Findings())
	s.Facts = append(ui.OwnerFacts(spec.GetLabels()),
		ui.Plain("Mounts", external(v)), ui.Plain("Size limit", limit(v)), ui.Plain("Group", policy.GetGroup()),
		ui.Plain("Scope", volume.Word(policy.GetScope())), ui.Plain("Sharing", volume.Word(policy.GetSharing())),
		ui.Plain("Created", ui.Ago(v.GetVolume().GetCreatedAt())), ui.LabelsFact(spec.GetLabels()),
	)
	for _, field := range human.VolumeProtection(v.VolumeView, time.Now()) {
		s.Facts = append(s.Facts, ui.Plain(field[0], field[1]))
	}
	if obstacle(v) == "" {
		s.Actions = []ui.Action{{
			Label: "Remove", Path: s.Path + "/remove", Field: "data", Value: dataOf(v), Confirm: confirmation(v) + removalNotes(listCopies(ctx, r)), Destructive: true,
		}}
	}
	return s, nil
}

// obstacle returns the reason why the dashboard cannot remove a volume, or "".
func obstacle(v catalog.Volume) string {
	switch {
	case v.GetVolume().GetRemoved():
		return "The volume is being removed. A node that is down deletes its copy when it reconnects."
	case kubename.Owner(v.GetVolume().GetSpec().GetLabels()) != "":
		return "To remove the volume, delete its Kubernetes object."
	case len(v.GetServices()) > 0 || v.GetTasks() > 0 || len(v.Local.GetContainers()) > 0:
		return "The volume cannot be removed while a service or a container uses it."
	case volume.Moving(v.GetVolume().GetMove()):
		return "The volume cannot be removed during a move."
	case !v.Local.GetStandalone() && len(v.GetHolders()) > 0 && affected(v) == "":
		return `A standalone volume belongs to its node. To remove it, run "muster volume rm" on that node.`
	}
	return ""
}

// affected names the nodes from which a removal deletes data, or returns "" if there are none.
func affected(v catalog.Volume) string {
	var names []string
	for _, h := range v.GetHolders() {
		if !v.Local.GetStandalone() && !isStandalone(h) || v.IsLocalCopy(h) {
			names = append(names, h.GetHostname())
		}
	}
	slices.Sort(names)
	switch {
	case len(names) > 1:
		return "nodes " + text.List(names, namedNodes)
	case len(names) == 1:
		return "node " + names[0]
	case v.Local.GetMountpoint() != "":
		return thisManager
	}
	return ""
}

func confirmation(v catalog.Volume) string {
	switch {
	case external(v) != "":
		return fmt.Sprintf("Remove volume %s?\nThis cannot be undone. The files in %s are not deleted.", v.Name(), external(v))
	case affected(v) == "":
		return fmt.Sprintf("Remove volume %s?\nNo node reports a copy of it. This cannot be undone.", v.Name())
	}
	var down []string
	for _, h := range v.GetHolders() {
		if h.GetDown() && !v.Local.GetStandalone() {
			down = append(down, h.GetHostname())
		}
	}
	prompt := fmt.Sprintf("Remove volume %s?\nAll its data on %s is deleted. This cannot be undone.", v.Name(), affected(v))
	if len(down) > 0 {
		prompt += fmt.Sprintf("\nA node that is down (%s) deletes its copy when it reconnects.", text.List(down, namedNodes))
	}
	return prompt
}

// dataOf identifies the data that a removal deletes. A volume has no ID, so its creation time distinguishes it from a
// later volume with the same name.
func dataOf(v catalog.Volume) string {
	return fmt.Sprint(v.GetVolume().GetCreatedAt().AsTime().UnixNano(), " ", affected(v))
}

// remove removes a volume if it still has the data that the user has confirmed.
func remove(ctx context.Context, r *ui.Request, form url.Values) (string, error) {
	volumes := catalog.NewVolumes(r.Conn)
	v, err := volumes.Get(ctx, r.Name)
	if err != nil {
		return "", err
	}
	if form.Get("data") != dataOf(v) {
		return "", ui.Changed("volume")
	}
	_, err = volumes.Remove(ctx, r.Name)
	return "/volumes", err
}

type details struct {
	Name                 string
	Copies               ui.List[copyRow]
	Services, Containers ui.Links
	// Move describes the move in progress, or the last move if it failed.
	Move ui.Status
	// Missing, HasCopy, Down and Diverged select the advice on the page.
	Missing, HasCopy, Down, Diverged bool
	Obstacle                         string
	Warnings                         []string
	// Alternatives lists all copies while the volume's data is unreachable.
	Alternatives []*controlpb.ListedCopy
	Snapshots    []*nodepb.VolumeSnapshot
	// AllSnapshots is false if a node has not listed its snapshots.
	AllSnapshots bool
}

type copyRow struct {
	Node          ui.Link
	Status        ui.Status
	Created, Used *timestamppb.Timestamp
}

func loadCopies(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	v := s.Volume
	all, down := countCopies(v)
	data := details{
		Name: v.Name(), Copies: ui.Paginate(r, copyRows(v, s.Health)), Services: ui.ServiceLinks(v.GetServices()), Obstacle: obstacle(v),
		Missing: len(volume.Missing(v.GetVolume())) > 0, HasCopy: len(v.GetHolders()) > 0, Down: down > 0, Diverged: all > 1,
		Warnings: human.VolumeWarnings(v.VolumeView),
	}
	data.Snapshots, data.AllSnapshots = listSnapshots(ctx, r)
	if data.Missing || data.Down {
		data.Alternatives = listCopies(ctx, r)
	}
	switch m := v.GetVolume().GetMove(); {
	case volume.Moving(m):
		data.Move = ui.Status{Text: "Moving from " + human.VolumeMove(v.VolumeView), Tone: s.Status.Tone}
	case m.GetErr() != "":
		data.Move = ui.Status{Text: "Last move, from " + human.VolumeMove(v.VolumeView), Tone: ui.Muted}
	}
	if r.Allows("GET", "/containers") {
		for _, name := range v.Local.GetContainers() {
			data.Containers = append(data.Containers, ui.LinkTo("containers", name))
		}
	}
	return data, nil
}

func copyRows(v catalog.Volume, health ui.Health) (rows []copyRow) {
	missing := health.Tint(ui.Status{Text: "missing", Tone: ui.Muted})
	for _, c := range volume.Missing(v.GetVolume()) {
		rows = append(rows, copyRow{ui.Link{Text: c.GetHostname()}, missing, c.GetCreatedAt(), c.GetUsedAt()})
	}
	for _, h := range v.GetHolders() {
		row := copyRow{nodeLink(h), ui.Status{Text: "available", Tone: ui.Good}, h.GetVolume().GetCreatedAt(), h.GetVolume().GetUsedAt()}
		var notes []string
		if isStandalone(h) {
			notes = append(notes, "standalone")
		}
		if volume.Superseded(v.GetVolume(), h.GetNodeId()) {
			notes = append(notes, "superseded")
		}
		tone := ui.Idle
		if h.GetDown() {
			notes, tone = append(notes, "node down"), missing.Tone
		}
		if len(notes) > 0 {
			row.Status = ui.Status{Text: strings.Join(notes, ", "), Tone: tone}
		}
		if volume.Unwritten(h.GetVolume()) {
			row.Used = nil
		}
		rows = append(rows, row)
	}
	if m := v.GetVolume().GetMove(); volume.Transferring(m) {
		target := ui.Link{Text: v.GetMoveTarget(), Path: "/nodes/" + m.GetTarget()}
		rows = append(rows, copyRow{Node: target, Status: ui.Status{Text: "receiving a copy", Tone: ui.Busy}, Created: m.GetStartedAt()})
	}
	if !v.InCluster {
		rows = append(rows, copyRow{Node: ui.Link{Text: thisManager}, Status: ui.Status{Text: "standalone", Tone: ui.Idle}, Created: v.Local.GetCreatedAt()})
	}
	return rows
}
