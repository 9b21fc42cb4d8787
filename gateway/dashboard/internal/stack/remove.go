package stack

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strings"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/service"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/task/stackplan"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// removePage names everything that the removal of a stack affects.
var removePage = ui.Content{Template: Templates.Named("stack-remove"), Load: loadRemoval}

type removal struct {
	// Removed describes the objects by kind. Volumes lists the stack's volumes with the nodes of their data.
	Removed []string
	Volumes string
	Actions []ui.Action
}

func loadRemoval(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	data, err := planRemoval(ctx, r, s)
	if err != nil {
		return nil, err
	}
	return data, nil
}

func planRemoval(ctx context.Context, r *ui.Request, s *ui.Subject) (data removal, err error) {
	all := listResources(ctx, r, s)
	// The digest ignores the nodes and the task counts, which change without a user's action.
	owned, hash := make(map[string][]string), newDigest()
	fmt.Fprintln(hash, recordOf(s.Stack).GetVersion())
	for _, v := range s.Stack.GetServices() {
		svc := v.GetService()
		fmt.Fprintln(hash, svc.GetId())
		owned["service"] = append(owned["service"], svc.GetSpec().GetName())
		for _, path := range service.AnonymousVolumes(svc) {
			owned["anonymous volume"] = append(owned["anonymous volume"], human.Printable(path)+" of "+svc.GetSpec().GetName())
		}
	}
	for _, o := range all.Rows {
		if !o.Owned {
			continue
		}
		fmt.Fprintln(hash, o.Kind, o.Name, o.created)
		if o.Kind == "volume" {
			o.Name += " (" + o.Detail + ")"
		}
		owned[o.Kind] = append(owned[o.Kind], o.Name)
	}
	for _, kind := range []string{"service", "route", "network", "secret", "config", "anonymous volume"} {
		if names := owned[kind]; len(names) > 0 {
			data.Removed = append(data.Removed, count(len(names), kind)+": "+stackplan.List(names))
		}
	}
	confirm := fmt.Sprintf("Remove stack %s?\nThis stops %s and removes:\n%s",
		r.Name, count(int(s.Stack.GetStack().GetRunning()), "running task"), strings.Join(data.Removed, "\n"))
	keep := ui.Action{Label: "Remove", Path: s.Path + "/remove", Field: "plan", Value: hash.String(), Destructive: true, Confirm: confirm}
	data.Actions = []ui.Action{keep}
	if volumes := owned["volume"]; len(volumes) > 0 {
		data.Volumes = stackplan.List(volumes)
		data.Actions[0].Confirm += "\nThe volumes are kept: " + data.Volumes
		purge := keep
		purge.Label, purge.Path = "Remove with volumes", keep.Path+"?volumes=delete"
		purge.Confirm += "\nIt permanently deletes " + count(len(volumes), "volume") + ": " + data.Volumes
		data.Actions = append(data.Actions, purge)
	}
	return data, all.Err
}

func remove(ctx context.Context, r *ui.Request, form url.Values) (string, error) {
	s, err := findCompose(ctx, r)
	if err != nil {
		return "", err
	}
	now, err := planRemoval(ctx, r, s)
	if err != nil || now.Actions[0].Value != form.Get("plan") {
		return "", cmp.Or(err, ui.Changed("stack"))
	}
	_, err = stacks(r).RemoveStack(ctx, &controlpb.RemoveStackRequest{Stack: r.Name, Volumes: r.Param("volumes") == "delete"})
	return "/stacks", err
}
