package service

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/client"
	"github.com/muster/muster/client/converge"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/convert/text"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/proto/access"
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	whypb "github.com/muster/muster/proto/why/v1"
)

// List lists the services.
var List = ui.Content{Template: Templates.Named("services"), Load: loadServices, Refresh: ui.RefreshSlow}

// Spec shows a service as "service inspect --pretty" does.
var Spec = ui.Content{Template: Templates.Named("spec"), Load: loadSpec}

type Row struct {
	Name, Mode, Replicas, Image, Ports string
	Status                             ui.Status
	Updated                            *timestamppb.Timestamp

	View *controlpb.ServiceView
}

func (s Row) Texts() []string {
	return []string{s.Name, s.Mode, s.Image, s.Ports, s.Status.Text}
}

func RowOf(v *controlpb.ServiceView) Row {
	svc := v.GetService()
	return Row{
		Name: svc.GetSpec().GetName(), Mode: spec.Mode(svc.GetSpec()), Replicas: text.Replicas(v),
		Image: human.Image(pod.Image(svc.GetSpec().GetTask(), svc.GetImages()), false), Ports: text.Ports(svc.GetPorts()),
		Status: ui.ServiceStatus(v), Updated: svc.GetUpdatedAt(), View: v,
	}
}

// Rows returns all services. Services that need attention come first.
func Rows(ctx context.Context, r *ui.Request) (rows []Row, err error) {
	all, err := client.ListServices(ctx, r.Services())
	for _, v := range all {
		rows = append(rows, RowOf(v))
	}
	slices.SortFunc(rows, func(a, b Row) int {
		return cmp.Or(cmp.Compare(a.Status.Tone, b.Status.Tone), cmp.Compare(a.Name, b.Name))
	})
	return rows, err
}

func loadServices(ctx context.Context, r *ui.Request, _ *ui.Subject) (any, error) {
	rows, err := Rows(ctx, r)
	if err != nil {
		return nil, err
	}
	return ui.Search(r, rows), nil
}

func loadSpec(_ context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	if !r.Verified {
		for _, c := range s.Service.GetSpec().GetTask().GetContainers() {
			for i, variable := range c.GetEnv() {
				name, _, _ := strings.Cut(variable, "=")
				c.Env[i] = name + "=…"
			}
		}
	}
	var pretty strings.Builder
	text.Pretty(&pretty, s.Service, time.Now())
	return pretty.String(), nil
}

// Find finds a service.
func Find(ctx context.Context, r *ui.Request) (*ui.Subject, error) {
	s := &ui.Subject{
		Section: "Services", Title: r.Name, Path: "/services/" + url.PathEscape(r.Name), Kind: whypb.Kind_KIND_SERVICE,
		Tabs: []string{"Slots", "Tasks", "Logs", "Stats", "Events", "Why", "Spec", "Update"},
	}
	// Call GetService first: unlike the snapshot below, it returns the service's history and waits for a leader.
	found, err := r.Services().GetService(ctx, &controlpb.GetServiceRequest{Service: r.Name})
	if err != nil {
		return s, err
	}
	svc := found.GetService()
	snapshot, err := converge.Snapshot(ctx, r.Services(), svc.GetId())
	if err != nil {
		return s, err
	}
	s.Service, s.Tasks = svc, snapshot.GetTasks()
	s.ServiceIDs, s.EventFilters = []string{svc.GetId()}, []string{"service=" + svc.GetId()}
	s.Report = converge.NewTracker(converge.Goal{Run: job.Current(svc.GetJob()).GetNumber()}).Look(snapshot, time.Now())
	row := RowOf(&controlpb.ServiceView{
		Service: svc, Desired: snapshot.GetDesired(), Running: uint32(s.Report.Running + s.Report.Before), Completed: uint32(s.Report.Completed),
	})
	s.Title, s.Status, s.Actions = row.Name, row.Status, serviceActions(svc)
	s.Object = access.ObjectOf("service", svc.GetSpec())
	s.Facts = []ui.Fact{
		ui.Plain("Image", row.Image), ui.Plain("Replicas", row.Replicas), ui.Plain("Mode", row.Mode), ui.Plain("Ports", row.Ports), ui.Plain("Updated", ui.Ago(row.Updated)),
	}
	for _, a := range svc.GetSpec().GetTask().GetNetworks() {
		s.Facts = append(s.Facts, ui.Fact{"Network", ui.Link{Text: a.GetNetwork(), Path: "/networks/" + a.GetNetwork()}})
	}
	return s, s.LoadNodes(ctx, r)
}

// serviceActions returns the actions available for a service in its current state. They use the
// service ID, so they never affect a later service with the same name.
func serviceActions(svc *clusterpb.Service) (all []ui.Action) {
	offer := func(possible bool, verb string, a ui.Action) {
		if possible {
			a.Path = "/services/" + svc.GetId() + "/" + verb
			all = append(all, a)
		}
	}
	name, state, isJob := svc.GetSpec().GetName(), svc.GetUpdate().GetState(), spec.IsJob(svc.GetSpec())
	earlier, err := rollout.Earlier(svc, 0)
	offer(rollout.AwaitsPromotion(state), "promote", ui.Action{Label: "Promote"})
	offer(rollout.IsUnderWay(state), "pause", ui.Action{Label: "Pause"})
	offer(rollout.IsPaused(state) || svc.GetPausedToZero(), "resume", ui.Action{Label: "Resume"})
	offer(err == nil, "rollback", ui.Action{
		Label: "Roll back", Field: "version", Value: fmt.Sprint(svc.GetVersion()),
		Confirm: fmt.Sprintf("Roll %s back to spec %d, with the image %s?", name, earlier.GetNumber(), pod.Main(earlier.GetSpec().GetTask()).GetImage()),
	})
	offer(svc.GetSpec().GetReplicated() != nil && autoscale.Policy(svc) == nil, "scale", ui.Action{
		Label: "Scale", Field: "replicas", Value: fmt.Sprint(spec.Replicas(svc.GetSpec())), Editable: true,
	})
	offer(isJob, "run", ui.Action{Label: "Run", Confirm: "Run " + name + " now?"})
	offer(!isJob, "restart", ui.Action{Label: "Restart", Confirm: "Replace all tasks of " + name + "?"})
	offer(true, "remove", ui.Action{Label: "Remove", Destructive: true, Confirm: "Remove " + name + " and stop all of its tasks?"})
	return all
}
