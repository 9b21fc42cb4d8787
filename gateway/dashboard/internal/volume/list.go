package volume

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/client/catalog"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/volume/anonymous"
	"github.com/muster/muster/internal/volume/separate"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/volume"
	whypb "github.com/muster/muster/proto/why/v1"
)

var list = ui.Content{Template: templates.Named("volumes"), Load: loadList, Refresh: ui.RefreshSlow}

// thisManager is shown as the node's name for a volume that the cluster does not list, such as an anonymous volume.
const thisManager = "the connected manager"

type row struct {
	Volume                        ui.Link
	Status, Backup, Standby, Test ui.Status
	Nodes, Services               ui.Links
	Limit                         string
	Created                       *timestamppb.Timestamp
	labels                        []string
}

func (r row) Texts() []string {
	return slices.Concat([]string{r.Volume.Text, r.Status.Text, r.Backup.Text, r.Standby.Text, r.Test.Text}, r.Nodes.Texts(), r.Services.Texts(), r.labels)
}

func loadList(ctx context.Context, r *ui.Request, _ *ui.Subject) (any, error) {
	all, err := catalog.NewVolumes(r.Conn).List(ctx)
	if err != nil {
		return nil, err
	}
	var rows []row
	for _, v := range all {
		spec, own := v.GetVolume().GetSpec(), r.Findings().OfVolume(v.Name())
		rows = append(rows, row{
			Volume: link(v.Name()), Status: status(v, r.Findings()), Nodes: locations(v), Services: ui.ServiceLinks(v.GetServices()),
			Backup: backupStatus(v, own), Standby: standbyStatus(v, own), Test: testStatus(v, own),
			Limit: limit(v), Created: v.GetVolume().GetCreatedAt(), labels: human.Pairs(spec.GetLabels()),
		})
	}
	slices.SortStableFunc(rows, func(a, b row) int { return cmp.Compare(min(a.Status.Tone, ui.Good), min(b.Status.Tone, ui.Good)) })
	return ui.Search(r, rows), nil
}

// healthOf returns the findings of a volume, and those that explain why its data is unavailable.
func healthOf(v catalog.Volume, findings ui.Findings) ui.Health {
	health := findings.OfVolume(v.Name())
	for _, h := range v.GetHolders() {
		if h.GetDown() && volume.HasData(h.GetVolume()) && !volume.Superseded(v.GetVolume(), h.GetNodeId()) {
			health = health.With(findings.OfNode(h.GetNodeId()))
		}
	}
	if state(v).Tone != ui.Muted {
		return health
	}
	ofData := findings.All().Only(whypb.Cause_CAUSE_VOLUME_UNAVAILABLE, whypb.Cause_CAUSE_VOLUME_ELSEWHERE, whypb.Cause_CAUSE_DATA_SPLIT)
	return health.With(ofData.Where(func(f *clusterpb.Finding) bool { return slices.Contains(v.GetServices(), f.GetSubject().GetName()) }))
}

func status(v catalog.Volume, findings ui.Findings) ui.Status {
	return healthOf(v, findings).Annotate(state(v))
}

func backupStatus(v catalog.Volume, health ui.Health) ui.Status {
	health = health.Only(
		whypb.Cause_CAUSE_VOLUME_BACKUP_FAILED, whypb.Cause_CAUSE_VOLUME_BACKUP_LATE, whypb.Cause_CAUSE_VOLUME_BACKUP_SHRUNK,
		whypb.Cause_CAUSE_BACKUP_CHECK_FAILED, whypb.Cause_CAUSE_BACKUP_MISSING,
	)
	isProtected := v.GetProtection().GetBackupSchedule() != "" && v.GetBackup().GetLastSuccess() != nil && v.GetBackup().GetFailures() == 0
	return protectionStatus(human.VolumeBackup(v.VolumeView, time.Now()), isProtected, health)
}

func testStatus(v catalog.Volume, health ui.Health) ui.Status {
	health = health.Only(whypb.Cause_CAUSE_BACKUP_TEST_FAILED, whypb.Cause_CAUSE_BACKUP_TEST_BLOCKED)
	t := v.GetBackupTest()
	hasPassed := v.GetProtection().GetBackupTest() && t.GetPassed() != nil && t.GetFailed() == nil
	return protectionStatus(human.VolumeBackupTest(v.VolumeView, time.Now()), hasPassed, health)
}

func standbyStatus(v catalog.Volume, health ui.Health) ui.Status {
	health = health.Only(whypb.Cause_CAUSE_STANDBY_STALE, whypb.Cause_CAUSE_FAILOVER_NOT_READY, whypb.Cause_CAUSE_FAILOVER_BLOCKED)
	isCurrent := v.GetStandby().GetRound() != nil && !v.GetStandby().GetStale()
	return protectionStatus(human.VolumeStandby(v.VolumeView, time.Now()), isCurrent, health)
}

// protectionStatus is good only if the protection has succeeded, and has no finding.
func protectionStatus(text string, hasSucceeded bool, health ui.Health) ui.Status {
	if hasSucceeded {
		return health.Tint(ui.Status{Text: text, Tone: ui.Good})
	}
	return health.Tint(ui.Status{Text: text, Tone: ui.Idle})
}

func link(name string) ui.Link { return ui.LinkTo("volumes", name) }

func limit(v catalog.Volume) string {
	if n := volume.Limit(v.GetVolume().GetSpec()); n > 0 {
		return human.Memory(n)
	}
	return ""
}

// locations lists the places that store a volume's data, the most urgent first.
func locations(v catalog.Volume) ui.Links {
	var urgent, current, superseded ui.Links
	for _, c := range volume.Missing(v.GetVolume()) {
		urgent = append(urgent, ui.Link{Text: c.GetHostname() + " (missing)"})
	}
	for _, h := range v.GetHolders() {
		l := nodeLink(h)
		switch {
		case volume.Superseded(v.GetVolume(), h.GetNodeId()):
			superseded = append(superseded, ui.Link{Text: l.Text + " (superseded)", Path: l.Path})
		case h.GetDown():
			urgent = append(urgent, ui.Link{Text: l.Text + " (down)", Path: l.Path})
		case volume.HasData(h.GetVolume()) && separate.HasCopies(v.VolumeView):
			current = append(current, ui.Link{Text: l.Text + " (separate copy)", Path: l.Path})
		default:
			current = append(current, l)
		}
	}
	switch m := v.GetVolume().GetMove(); {
	case external(v) != "":
		return ui.Links{{Text: external(v)}}
	case !v.InCluster:
		return ui.Links{{Text: thisManager}}
	case volume.Transferring(m):
		current = append(current, ui.Link{Text: "moving to " + v.GetMoveTarget(), Path: "/nodes/" + m.GetTarget()})
	}
	return slices.Concat(urgent, current, superseded)
}

func nodeLink(h *controlpb.VolumeHolder) ui.Link {
	return ui.Link{Text: h.GetHostname(), Path: "/nodes/" + h.GetNodeId()}
}

// external describes the file system that a volume mounts, or returns "" for a directory on the node's disk. It omits
// the mount options, which may contain a password.
func external(v catalog.Volume) string {
	spec := v.GetVolume().GetSpec()
	if !volume.IsExternal(spec) {
		return ""
	}
	return human.Printable(fmt.Sprintf("%s (type %s)", spec.GetOptions()["device"], spec.GetOptions()["type"]))
}

// countCopies counts the current copies with data, and those among them that are on a node that is down.
func countCopies(v catalog.Volume) (all, down int) {
	for _, h := range v.GetHolders() {
		if volume.HasData(h.GetVolume()) && !volume.Superseded(v.GetVolume(), h.GetNodeId()) {
			all++
			if h.GetDown() {
				down++
			}
		}
	}
	return all, down
}

func isStandalone(h *controlpb.VolumeHolder) bool { return h.GetVolume().GetStandalone() }

func state(v catalog.Volume) ui.Status {
	switch all, down := countCopies(v); {
	case v.GetVolume().GetRemoved():
		return ui.Status{Text: "being removed", Tone: ui.Busy}
	case v.GetMoveStalled():
		return ui.Status{Text: "move stalled", Tone: ui.Muted}
	case volume.Moving(v.GetVolume().GetMove()):
		return ui.Status{Text: "moving", Tone: ui.Busy}
	case len(volume.Missing(v.GetVolume())) > 0:
		return ui.Status{Text: "data missing", Tone: ui.Muted}
	case anonymous.Of(v.VolumeView) != nil:
		return ui.Status{Text: anonymous.Describe(v.VolumeView), Tone: ui.Idle}
	case down > 0:
		return ui.Status{Text: "node down", Tone: ui.Muted}
	case volume.Unavailable(v.GetVolume()) != "":
		return ui.Status{Text: volume.Word(volume.Availability(v.GetVolume())), Tone: ui.Muted}
	case all > max(1, int(v.GetTasks())): // one copy per task is normal, as for a global service
		return ui.Status{Text: fmt.Sprintf("%d copies", all), Tone: ui.Muted}
	case v.GetTasks() > 0 || v.Local.GetMounted():
		return ui.Status{Text: "in use", Tone: ui.Good}
	case !v.InCluster || slices.ContainsFunc(v.GetHolders(), isStandalone):
		return ui.Status{Text: "standalone", Tone: ui.Idle}
	case len(v.GetHolders()) == 0:
		return ui.Status{Text: "pending creation", Tone: ui.Idle}
	case len(v.GetServices()) > 0:
		return ui.Status{Text: "not mounted", Tone: ui.Idle}
	}
	return ui.Status{Text: "unused", Tone: ui.Idle}
}
