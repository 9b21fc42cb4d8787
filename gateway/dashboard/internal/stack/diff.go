package stack

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/gateway/dashboard/internal/service"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/stack"
)

// diffPage compares the revisions in the parameters "from" and "to". The API does not return the objects of a revision,
// so the fields come from the services' own histories. The page therefore needs only read permissions.
var diffPage = ui.Content{Template: Templates.Named("stack-diff"), Load: loadDiff}

type diff struct {
	ui.List[changedObject]
	Revisions []revision
	From, To  uint64
	// Incomplete is set if a revision between From and To is no longer in the history.
	Incomplete bool
}

// revisionParam returns the revision that a parameter names, or the fallback if the parameter is empty.
func revisionParam(r *ui.Request, record *clusterpb.Stack, name string, fallback uint64) (*clusterpb.StackRevision, error) {
	if r.Param(name) != "" {
		number, err := ui.Field(r.URL.Query(), name, flags.Int(1, math.MaxInt64))
		if err != nil {
			return nil, err
		}
		fallback = uint64(number)
	}
	if rev := stack.Revision(record, fallback); rev != nil {
		return rev, nil
	}
	return nil, fmt.Errorf("stack %s has no revision %d in its history: %w", record.GetId(), fallback, errdefs.ErrNotFound)
}

func loadDiff(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	record, data := recordOf(s.Stack), diff{Revisions: revisions(s, nil)}
	if len(data.Revisions) == 0 {
		return nil, fmt.Errorf("stack %s has no revisions to compare: %w", r.Name, errdefs.ErrFailedPrecondition)
	}
	newest := data.Revisions[0]
	from, fromErr := revisionParam(r, record, "from", cmp.Or(newest.Previous, newest.GetNumber()))
	to, toErr := revisionParam(r, record, "to", newest.GetNumber())
	if err := cmp.Or(fromErr, toErr); err != nil {
		return nil, err
	}
	data.From, data.To = from.GetNumber(), to.GetNumber()
	services := make(map[string]*clusterpb.Service)
	for v, err := range client.EachService(ctx, r.Services(), &controlpb.ListServicesRequest{Labels: []string{stack.Label + "=" + r.Name}}) {
		if err != nil {
			return nil, err
		}
		services[v.GetService().GetSpec().GetName()] = v.GetService()
	}
	objects, complete := changesBetween(record, data.From, data.To)
	var rows []changedObject
	for _, row := range changedObjects(&controlpb.StackPlan{Objects: objects}) {
		if ref := row.GetObject(); ref.GetKind() == stack.Service && row.GetAction() == stack.Change {
			svc := services[ref.GetName()]
			row.Fields, row.Notes = compareSpecs(r, specAt(svc, from), specAt(svc, to))
		}
		rows = append(rows, row)
	}
	data.List, data.Incomplete = ui.Paginate(r, rows), !complete
	return data, nil
}

// changesBetween returns the net effect of going from one revision to another, in either direction. complete is false
// if a revision between them is missing from the history.
func changesBetween(record *clusterpb.Stack, from, to uint64) (objects []*controlpb.PlannedObject, complete bool) {
	type span struct {
		ref           *clusterpb.ObjectRef
		before, after bool // whether the object exists
	}
	spans, missing := make(map[string]span), max(from, to)-min(from, to)
	for _, rev := range record.GetRevisions() {
		if rev.GetNumber() <= min(from, to) || rev.GetNumber() > max(from, to) {
			continue
		}
		missing--
		for _, c := range rev.GetChanges() {
			o, seen := spans[stack.Name(c.GetObject())]
			if !seen {
				o = span{ref: c.GetObject(), before: c.GetAction() != stack.Create}
			}
			o.after = c.GetAction() != stack.Remove
			spans[stack.Name(o.ref)] = o
		}
	}
	for _, name := range slices.Sorted(maps.Keys(spans)) {
		o, action := spans[name], stack.Change
		if from > to {
			o.before, o.after = o.after, o.before
		}
		switch {
		case !o.before && !o.after:
			continue
		case !o.before:
			action = stack.Create
		case !o.after:
			action = stack.Remove
		}
		objects = append(objects, &controlpb.PlannedObject{Object: o.ref, Action: action})
	}
	return objects, missing == 0
}

// specAt returns the spec that a service had directly after a revision of its stack, or nil if that spec is no longer
// retained.
func specAt(svc *clusterpb.Service, rev *clusterpb.StackRevision) *clusterpb.SpecRecord {
	if svc == nil {
		return nil
	}
	at := rev.GetCreatedAt().AsTime()
	if rev.GetCause() == clusterpb.StackRevision_CAUSE_TAKEOVER {
		// A takeover revision records objects that another tool created. It has the same timestamp as the deploy that
		// follows it, so step back to exclude that deploy's specs.
		at = at.Add(-time.Nanosecond)
	}
	records := append(slices.Clip(svc.GetHistory()), rollout.Present(svc))
	for i, record := range slices.Backward(records) {
		if record.GetCreatedAt().AsTime().After(at) {
			continue
		}
		if i+1 < len(records) && records[i+1].GetNumber() != record.GetNumber()+1 && !record.GetCreatedAt().AsTime().Equal(at) {
			break // the history has a gap here, so the spec of that time may have been dropped
		}
		return record
	}
	return nil
}

// compareSpecs returns the changed fields, or a note if there are none to show.
func compareSpecs(r *ui.Request, from, to *clusterpb.SpecRecord) (changes []*controlpb.FieldChange, notes []string) {
	if from == nil || to == nil {
		return nil, []string{"The service's history no longer contains both specs, so its fields cannot be compared."}
	}
	for _, c := range service.Diff(r, from, to) {
		changes = append(changes, &controlpb.FieldChange{Field: c.Field, From: c.From, To: c.To})
	}
	if len(changes) == 0 {
		notes = []string{"It changed in between, but has the same spec in both revisions."}
	}
	return changes, notes
}
