package file

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
)

func (k kind) get(ctx context.Context, r *ui.Request) (*controlpb.GetFileResponse, error) {
	return controlpb.NewFileServiceClient(r.Conn).GetFile(ctx, &controlpb.GetFileRequest{Kind: k.kind, File: r.Name})
}

func (k kind) find(ctx context.Context, r *ui.Request) (s *ui.Subject, err error) {
	s = &ui.Subject{Section: k.section, Title: r.Name, EventFilters: []string{"type=" + k.Word()}}
	if s.File, err = k.get(ctx, r); err != nil {
		return s, err
	}
	v := s.File.GetFile()
	f, spec := v.GetFile(), v.GetFile().GetSpec()
	s.Title, s.Path, s.Object = spec.GetName(), k.link(spec.GetName()).Path, access.ObjectOf(k.Word(), spec)
	s.Status = status(v, k.routesBySecret(ctx, r)[spec.GetName()])
	s.Tabs = []string{"Overview"}
	if !k.IsSecret() {
		s.Tabs = append(s.Tabs, "Content")
	}
	if readOnlyReason(spec) == "" {
		s.Tabs = append(s.Tabs, "Update")
	}
	s.Facts = append(ui.OwnerFacts(spec.GetLabels()),
		ui.Plain("Revision", strconv.FormatUint(file.Present(f).GetNumber(), 10)), ui.Plain("Content changed", ui.Ago(file.Present(f).GetCreatedAt())),
		ui.Plain("Created", ui.Ago(f.GetCreatedAt())), ui.Plain("Driver", spec.GetDriver()), ui.Plain("ID", f.GetId()), ui.LabelsFact(spec.GetLabels()),
	)
	if spec.GetTemplate() {
		s.Facts = append(s.Facts, ui.Plain("Template", "expanded for each task"))
	}
	if s.Status.Tone == ui.Idle && kubename.Owner(spec.GetLabels()) == "" {
		s.Actions = []ui.Action{{
			Label: "Remove", Path: s.Path + "/remove", Field: "version", Value: strconv.FormatUint(f.GetVersion(), 10), Destructive: true,
			Confirm: fmt.Sprintf("Remove %s %s?\nThe content of all its revisions is deleted. This cannot be undone.", k.Word(), spec.GetName()),
		}}
	}
	return s, nil
}

// readOnlyReason returns the reason why a form cannot replace the content, or "".
func readOnlyReason(spec *clusterpb.FileSpec) string {
	switch {
	case kubename.Owner(spec.GetLabels()) != "":
		return "The content comes from a Kubernetes object. Change or delete that object instead."
	case spec.GetDriver() != "":
		return "A driver provides the content for each task."
	case spec.GetTree():
		return `The content comes from a bind mount in a compose file. Update it with "muster stack deploy".`
	}
	return ""
}

type usage struct {
	kind
	Users     ui.List[userRow]
	Routes    ui.Links
	Revisions []revisionRow
	ReadOnly  string
}

type userRow struct {
	Service  ui.Link
	Revision ui.Status
	Tasks    uint32
}

type revisionRow struct {
	Number  uint64
	Created *timestamppb.Timestamp
	Use     string
}

func (k kind) loadUsers(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	v := s.File.GetFile()
	var users []userRow
	used := make(map[uint64]bool)
	for _, u := range v.GetUsers() {
		revision := ui.Status{Text: fmt.Sprintf("%d, current", u.GetRevision()), Tone: ui.Good}
		if isOutdated(v, u) {
			revision = ui.Status{Text: fmt.Sprintf("%d, old", u.GetRevision()), Tone: ui.Muted}
		}
		users, used[u.GetRevision()] = append(users, userRow{ui.ServiceLink(u.GetName()), revision, u.GetTasks()}), true
	}
	data := usage{kind: k, Users: ui.Paginate(r, users), Routes: k.routesBySecret(ctx, r)[s.Title], ReadOnly: readOnlyReason(v.GetFile().GetSpec())}
	for _, revision := range slices.Backward(v.GetFile().GetRevisions()) {
		use := "kept for a rollback"
		if len(data.Revisions) == 0 {
			use = "current"
		} else if used[revision.GetNumber()] {
			use = "still in use"
		}
		data.Revisions = append(data.Revisions, revisionRow{revision.GetNumber(), revision.GetCreatedAt(), use})
	}
	return data, nil
}
