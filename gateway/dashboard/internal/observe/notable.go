package observe

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
)

const (
	// The search first covers firstSearch entries of the raft log. The range then grows by the factor searchGrowth
	// until there are enough rows.
	firstSearch, searchGrowth = 64, 16
	// repeatWindow is the longest time between two equal events that share a row.
	repeatWindow = 15 * time.Minute
)

// candidates returns filters that together select every notable event and few others. Two lists are needed, because
// "create" and "destroy" are routine for tasks only, and a filter cannot exclude anything.
func candidates() [2][]string {
	terms := func(key string, values ...string) (all []string) {
		for _, value := range values {
			all = append(all, key+"="+value)
		}
		return all
	}
	others := slices.DeleteFunc(event.Types(), func(kind string) bool { return kind == event.Task || kind == event.Audit })
	return [2][]string{
		append(terms("event",
			event.Die, event.Update, "oom", "exit", "pending", "restart", "health_status: unhealthy", "readiness: unready",
			event.ArchivePath, event.Attach, event.Debug, event.ExecStart, event.ExtractToDir, event.Kill, event.Pause, event.PortForward, event.Unpause,
		), "type="+event.Task),
		append(terms("event",
			event.Create, event.Update, event.Remove, event.Destroy, event.Pause, event.Unpause, event.Drop, event.Diverged, event.Copied,
			"autoscale", "backup", "blocked", "certificate", "copy", "credential-add", "credential-remove", "load", "move", "rebalance", "recover",
			"rollback", "rotate", "run",
		), terms("type", others...)...),
	}
}

// NotableEvents returns the failures, recoveries and users' actions among the past events that match the request. The
// request's tail limits the number of rows returned; routine events do not count toward it.
func NotableEvents(ctx context.Context, r *ui.Request, s *ui.Subject, request *eventspb.WatchEventsRequest) (EventList, error) {
	filter, err := event.ParseFilter(request.GetFilters())
	if err != nil {
		return EventList{}, err
	}
	last, err := lastIndex(ctx, r)
	if err != nil || last == 0 {
		return EventList{}, err
	}
	// The leader decompresses every event that it examines, so the search starts with the most recent log entries.
	oldest, limit := request.GetAfter().GetIndex(), int(request.GetTail())
	for entries := uint64(firstSearch); ; entries *= searchGrowth {
		from := max(oldest, last-min(last, entries))
		events, gap, err := readCandidates(ctx, r, request, &eventspb.Position{Index: from})
		if err != nil {
			return EventList{}, err
		}
		rows := notableRows(slices.DeleteFunc(events, func(e *eventspb.Event) bool { return !mayShow(r, e) || !filter.Match(e) }))
		if len(rows) >= limit || from == oldest || gap != nil {
			found := EventList{Rows: ui.First(limit, rows), Gap: gap, More: len(rows) >= limit}
			found.describe(r, s)
			return found, nil
		}
	}
}

// readCandidates returns the candidates after a position, newest first. It ignores the request's tail. It also ignores
// the request's "type" and "event" filters: values of the same key are combined with OR, so those filters would widen
// the selection instead of narrowing it.
func readCandidates(
	ctx context.Context, r *ui.Request, request *eventspb.WatchEventsRequest, after *eventspb.Position,
) ([]*eventspb.Event, *eventspb.Gap, error) {
	narrowing := slices.DeleteFunc(slices.Clone(request.GetFilters()), func(term string) bool {
		return strings.HasPrefix(term, "type=") || strings.HasPrefix(term, "event=")
	})
	var lists [2][]*eventspb.Event
	var gaps [2]*eventspb.Gap
	var errs [2]error
	var g ui.Group
	for i, terms := range candidates() {
		g.Go(func() {
			lists[i], gaps[i], errs[i] = ReadEvents(ctx, r, &eventspb.WatchEventsRequest{
				Filters: slices.Concat(narrowing, terms), After: after, Since: request.GetSince(), Until: request.GetUntil(),
			})
		})
	}
	g.Wait()
	events := slices.Concat(lists[:]...)
	slices.SortFunc(events, func(a, b *eventspb.Event) int {
		p, q := a.GetPosition(), b.GetPosition()
		return cmp.Or(cmp.Compare(q.GetIndex(), p.GetIndex()), cmp.Compare(q.GetNumber(), p.GetNumber()))
	})
	return events, cmp.Or(gaps[:]...), cmp.Or(errs[:]...)
}

// notableRows selects the notable events, which must be ordered newest first. A failed task gets one row, without the
// symptoms that preceded its exit. Equal events of a service's tasks share a row, so that a crash loop does not displace
// other failures.
func notableRows(events []*eventspb.Event) (rows []EventRow) {
	type groupKey struct{ service, text, reason, user string }
	latest, failed := make(map[groupKey]int), make(map[string]bool)
	for _, e := range events {
		row := rowOf(e)
		if row.Status.Tone == ui.Idle || failed[e.GetId()] && !row.ByUser {
			continue
		}
		if e.GetType() != event.Task {
			rows = append(rows, row)
			continue
		}
		if e.GetAction() == event.Die {
			failed[e.GetId()] = true
		}
		key := groupKey{service: e.GetServiceId(), text: row.Status.Text, reason: e.GetReason()}
		if row.ByUser {
			key.user = e.GetBy() + " " + e.GetAction()
		}
		if i, ok := latest[key]; ok && rows[i].Since.AsTime().Sub(e.GetTime().AsTime()) <= repeatWindow {
			rows[i].Repeats, rows[i].Since = rows[i].Repeats+1, e.GetTime()
			continue
		}
		latest[key], rows = len(rows), append(rows, row)
	}
	return rows
}
