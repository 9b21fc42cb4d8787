package service

import (
	"context"
	"fmt"
	"net/url"
	"time"

	"github.com/muster/muster/client/converge"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/task/undo"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/access"
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	whypb "github.com/muster/muster/proto/why/v1"
)

// Find finds a service.
func Find(ctx context.Context, r *ui.Request) (*ui.Subject, error) {
	s := &ui.Subject{
		Section: "Services", Title: r.Name, Path: "/services/" + url.PathEscape(r.Name), Kind: whypb.Kind_KIND_SERVICE,
		Tabs: []string{"Slots", "Tasks", "Logs", "Stats", "Events", "Why", "Spec", "Update", "History", "Timeline"},
	}
	// Call GetService first: unlike the snapshot below, GetService returns the service's history and waits for a
	// leader.
	found, err := r.Services().GetService(ctx, &controlpb.GetServiceRequest{Service: r.Name})
	if err != nil {
		return s, err
	}
	svc := found.GetService()
	snapshot, err := converge.Snapshot(ctx, r.Services(), svc.GetId())
	if err != nil {
		return s, err
	}
	s.Service, s.Tasks, s.Object = svc, snapshot.GetTasks(), access.ObjectOf("service", svc.GetSpec())
	s.ServiceIDs, s.EventFilters = []string{svc.GetId()}, []string{"service=" + svc.GetId()}
	s.Report = converge.NewTracker(converge.Goal{Run: job.Current(svc.GetJob()).GetNumber()}).Look(snapshot, time.Now())
	s.Desired = snapshot.GetDesired()
	if spec.IsJob(svc.GetSpec()) {
		s.Section, s.Tabs = "Jobs", append([]string{"Slots", "Runs"}, s.Tabs[1:]...)
	}
	row, volumes := subjectRow(r, s), volumesOf(ctx, r, s)
	s.Title, s.Status, s.Health, s.VolumeNames = row.Name, row.Status, row.Health, volumes.names
	s.Facts, s.Actions = facts(row, volumes), serviceActions(row, volumes)
	s.Actions = append(s.Actions, imageUpdateActions(svc)...)
	return s, s.LoadNodes(ctx, r)
}

// subjectRow returns the row of the service that Find has found.
func subjectRow(r *ui.Request, s *ui.Subject) Row {
	return RowOf(&controlpb.ServiceView{
		Service: s.Service, Desired: s.Desired, Running: uint32(s.Report.Running + s.Report.Before), Completed: uint32(s.Report.Completed),
	}, r.Findings(), s.Tasks...)
}

// kubectl returns the kubectl command that applies a verb to a service's owner. It returns "" if no Kubernetes object
// owns the service. If a service has such an owner, other clients may only scale, restart and pause it.
func kubectl(svc *clusterpb.Service, verb string) string {
	owner := kubename.Owner(svc.GetSpec().GetLabels())
	if owner == "" {
		return ""
	}
	return fmt.Sprintf("kubectl -n %s %s %s", stack.Of(svc.GetSpec()), verb, owner)
}

func isScalable(svc *clusterpb.Service) bool {
	return svc.GetSpec().GetReplicated() != nil && autoscale.Policy(svc) == nil
}

// serviceActions returns the actions available for a service in its current state. They use the
// service ID, so they never affect a later service with the same name.
func serviceActions(row Row, volumes mountedVolumes) (all []ui.Action) {
	svc := row.View.GetService()
	offer := func(possible bool, verb string, a ui.Action) {
		if possible {
			a.Path = "/services/" + svc.GetId() + "/" + verb
			all = append(all, a)
		}
	}
	name, state, isJob := svc.GetSpec().GetName(), svc.GetUpdate().GetState(), spec.IsJob(svc.GetSpec())
	editable := kubectl(svc, "edit") == ""
	offer(rollout.AwaitsPromotion(state), "promote", ui.Action{Label: "Promote"})
	offer(rollout.IsUnderWay(state), "pause", ui.Action{Label: "Pause"})
	offer(rollout.IsPaused(state) || svc.GetPausedToZero(), "resume", ui.Action{Label: "Resume"})
	if earlier, err := undo.Target(svc, 0); err == nil {
		offer(editable, "rollback", ui.Action{
			Label: "Roll back", Field: "version", Value: fmt.Sprint(svc.GetVersion()),
			Confirm: fmt.Sprintf("Roll %s back to revision %d?\nIts image is %s.%s", name, earlier.GetNumber(), imageOf(earlier),
				changedFields(diff(rollout.Present(svc), earlier, showNames))),
		})
	}
	offer(isScalable(svc), "scale", ui.Action{
		Label: "Scale", Field: "replicas", Value: fmt.Sprint(spec.Replicas(svc.GetSpec())), Editable: true,
	})
	offer(isJob, "run", ui.Action{Label: "Run", Confirm: "Run " + name + " now?"})
	offer(!isJob, "restart", ui.Action{Label: "Restart", Confirm: "Replace all tasks of " + name + "?"})
	offer(editable, "remove", ui.Action{Label: "Remove", Destructive: true, Confirm: removalPrompt(row, volumes)})
	return all
}

// changedFields returns a sentence that names the fields, with a leading space, or "" if there are none.
func changedFields(changes []change) string {
	var fields []string
	for _, c := range changes {
		fields = append(fields, c.Field)
	}
	if len(fields) == 0 {
		return ""
	}
	return " This changes " + text.List(fields, maxNamed) + "."
}
