package stack

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/muster/muster/gateway/dashboard/internal/observe"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/task/stackplan"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/stack"
)

var historyPage = ui.Content{Template: Templates.Named("stack-history"), Load: loadHistory, Refresh: ui.RefreshSlow}

type revision struct {
	*clusterpb.StackRevision
	Current bool
	// Previous is the number of the preceding revision in the history, or 0.
	Previous uint64
	// RolledBack lists the services whose rollout failed and was rolled back automatically.
	Author, Reason, Changed, RolledBack string
	// Used describes the files and options of the deploy.
	Used string
}

// revisions returns the history of a stack, newest first. The parameter "by" is the result of [authors], or nil.
func revisions(s *ui.Subject, by map[revisionKey]string) (all []revision) {
	history := recordOf(s.Stack).GetRevisions()
	var previous uint64
	for i, rev := range history {
		all = append(all, revision{
			StackRevision: rev, Current: i == len(history)-1, Previous: previous,
			Author: cmp.Or(by[revisionKey{s.Title, fmt.Sprint(rev.GetNumber())}], rev.GetAuthor()),
			Reason: stackplan.Cause(rev), Changed: stackplan.List(stackplan.Changes(rev)), RolledBack: stackplan.List(stack.RolledBack(rev)),
			Used: stackplan.Inputs(rev.GetInputs()),
		})
		previous = rev.GetNumber()
	}
	slices.Reverse(all)
	return all
}

func loadHistory(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	return revisions(s, authors(ctx, r, nil, s.EventFilters...)), nil
}

type revisionKey struct{ stack, number string }

// authors returns the users who created revisions. Only events record them, so old revisions have no author. A page
// works without authors, so errors are ignored. If the position "after" is not nil, the search starts at that position.
func authors(ctx context.Context, r *ui.Request, after *eventspb.Position, filters ...string) map[revisionKey]string {
	ctx, cancel := r.UntilFirstPaint(ctx)
	defer cancel()
	by := make(map[revisionKey]string)
	request := &eventspb.WatchEventsRequest{
		Filters: append([]string{"type=" + event.Stack, "event=" + event.Create, "event=" + event.Update, "event=rollback"}, filters...),
		After:   after, // Tail stays unset, because it would make the leader scan the events twice
	}
	events, _, _ := observe.ReadEvents(ctx, r, request)
	for _, e := range slices.Backward(events) {
		if number := e.GetAttributes()["revision"]; number != "" || e.GetAction() == event.Create {
			by[revisionKey{e.GetName(), cmp.Or(number, "1")}] = e.GetBy()
		}
	}
	return by
}
