package view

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
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	whypb "github.com/muster/muster/proto/why/v1"
)

// Services lists the services.
var Services = Content{template: "services", load: loadServices, Refresh: refreshSlow}

// Spec shows a service as "service inspect --pretty" does.
var Spec = Content{template: "spec", load: loadSpec}

type serviceRow struct {
	Name, Mode, Replicas, Image, Ports string
	Status                             status
	Updated                            *timestamppb.Timestamp

	view *controlpb.ServiceView
}

func (s serviceRow) texts() []string {
	return []string{s.Name, s.Mode, s.Image, s.Ports, s.Status.Text}
}

func serviceRowOf(v *controlpb.ServiceView) serviceRow {
	svc := v.GetService()
	return serviceRow{
		Name: svc.GetSpec().GetName(), Mode: spec.Mode(svc.GetSpec()), Replicas: text.Replicas(v),
		Image: human.Image(pod.Image(svc.GetSpec().GetTask(), svc.GetImages()), false), Ports: text.Ports(svc.GetPorts()),
		Status: serviceStatus(v), Updated: svc.GetUpdatedAt(), view: v,
	}
}

// serviceRows returns all services. Services that need attention come first.
func serviceRows(ctx context.Context, r *Request) (rows []serviceRow, err error) {
	all, err := client.ListServices(ctx, r.Services())
	for _, v := range all {
		rows = append(rows, serviceRowOf(v))
	}
	slices.SortFunc(rows, func(a, b serviceRow) int {
		return cmp.Or(cmp.Compare(a.Status.Tone, b.Status.Tone), cmp.Compare(a.Name, b.Name))
	})
	return rows, err
}

func loadServices(ctx context.Context, r *Request, _ *Subject) (any, error) {
	rows, err := serviceRows(ctx, r)
	if err != nil {
		return nil, err
	}
	return search(r, rows), nil
}

func loadSpec(_ context.Context, r *Request, s *Subject) (any, error) {
	if !r.Verified {
		for _, c := range s.service.GetSpec().GetTask().GetContainers() {
			for i, variable := range c.GetEnv() {
				name, _, _ := strings.Cut(variable, "=")
				c.Env[i] = name + "=…"
			}
		}
	}
	var pretty strings.Builder
	text.Pretty(&pretty, s.service, time.Now())
	return pretty.String(), nil
}

// Service finds a service.
func Service(ctx context.Context, r *Request) (*Subject, error) {
	s := &Subject{
		Section: "Services", Title: r.Name, Path: "/services/" + url.PathEscape(r.Name), kind: whypb.Kind_KIND_SERVICE,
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
	s.service, s.tasks = svc, snapshot.GetTasks()
	s.serviceIDs, s.EventFilters = []string{svc.GetId()}, []string{"service=" + svc.GetId()}
	s.report = converge.NewTracker(converge.Goal{Run: job.Current(svc.GetJob()).GetNumber()}).Look(snapshot, time.Now())
	row := serviceRowOf(&controlpb.ServiceView{
		Service: svc, Desired: snapshot.GetDesired(), Running: uint32(s.report.Running + s.report.Before), Completed: uint32(s.report.Completed),
	})
	s.Title, s.Status, s.Actions = row.Name, row.Status, serviceActions(svc)
	s.Facts = []fact{
		plain("Image", row.Image), plain("Replicas", row.Replicas), plain("Mode", row.Mode), plain("Ports", row.Ports), plain("Updated", ago(row.Updated)),
	}
	for _, a := range svc.GetSpec().GetTask().GetNetworks() {
		s.Facts = append(s.Facts, fact{"Network", link{Text: a.GetNetwork(), Path: "/networks/" + a.GetNetwork()}})
	}
	return s, s.loadNodes(ctx, r)
}

// serviceActions returns the actions available for a service in its current state. They use the
// service ID, so they never affect a later service with the same name.
func serviceActions(svc *clusterpb.Service) (all []action) {
	offer := func(possible bool, verb string, a action) {
		if possible {
			a.Path = "/services/" + svc.GetId() + "/" + verb
			all = append(all, a)
		}
	}
	name, state, isJob := svc.GetSpec().GetName(), svc.GetUpdate().GetState(), spec.IsJob(svc.GetSpec())
	earlier, err := rollout.Earlier(svc, 0)
	offer(rollout.AwaitsPromotion(state), "promote", action{Label: "Promote"})
	offer(rollout.IsUnderWay(state), "pause", action{Label: "Pause"})
	offer(rollout.IsPaused(state) || svc.GetPausedToZero(), "resume", action{Label: "Resume"})
	offer(err == nil, "rollback", action{
		Label: "Roll back", Field: "version", Value: fmt.Sprint(svc.GetVersion()),
		Confirm: fmt.Sprintf("Roll %s back to spec %d, with the image %s?", name, earlier.GetNumber(), pod.Main(earlier.GetSpec().GetTask()).GetImage()),
	})
	offer(svc.GetSpec().GetReplicated() != nil && autoscale.Policy(svc) == nil, "scale", action{
		Label: "Scale", Field: "replicas", Value: fmt.Sprint(spec.Replicas(svc.GetSpec())), Editable: true,
	})
	offer(isJob, "run", action{Label: "Run", Confirm: "Run " + name + " now?"})
	offer(!isJob, "restart", action{Label: "Restart", Confirm: "Replace all tasks of " + name + "?"})
	offer(true, "remove", action{Label: "Remove", Confirm: "Remove " + name + " and stop all of its tasks?"})
	return all
}
