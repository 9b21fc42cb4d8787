package service

import (
	"context"
	"slices"

	"github.com/muster/muster/client/converge"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// Slots shows a service's rollout: the current and outgoing tasks of each slot.
var Slots = ui.Content{Template: Templates.Named("slots"), Load: loadSlots, Refresh: ui.RefreshFast}

type slots struct {
	ui.List[slotRow]
	Report converge.Report
	// Settled is set if all slots run the current spec and none needs attention.
	Settled bool
	// Serving counts the slots with a running task of any revision.
	Serving  int
	Problems []Problem
	Rollout  *rolloutSummary
}

type slotRow struct {
	converge.Slot
	// Task occupies the slot. Others are the slot's other tasks that are still serving or draining.
	Task   *TaskRow
	Others []TaskRow
}

func loadSlots(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	data := slots{
		Report: s.Report, Settled: !s.Status.Troubled() && s.Report.Running == s.Report.Desired, Serving: s.Report.Running + s.Report.Before,
		Problems: Problems(ctx, r, []Row{subjectRow(r, s)}), Rollout: summarizeRollout(ctx, r, s),
	}
	statuses := newTaskStatuses(r.Findings(), s.Tasks)
	var rows []slotRow
	filling := make(map[string]*clusterpb.Task)
	for _, slot := range data.Report.Slots {
		rows = append(rows, slotRow{Slot: slot})
		filling[slot.TaskID] = nil
	}
	others := make(map[uint32][]TaskRow)
	for _, t := range s.Tasks {
		if _, ok := filling[t.GetId()]; ok {
			filling[t.GetId()] = t
		} else if !lifecycle.Ended(t.GetStatus().GetState()) {
			others[t.GetSlot()] = append(others[t.GetSlot()], taskRowOf(s, statuses, t))
		}
	}
	data.List = ui.Paginate(r, crashingFirst(rows, statuses))
	for i, row := range data.Rows {
		if t := filling[row.TaskID]; t != nil {
			data.Rows[i].Task, data.Rows[i].Others = new(taskRowOf(s, statuses, t)), others[t.GetSlot()]
			delete(others, t.GetSlot()) // do not list these tasks again in the slot's canary row
		}
	}
	return data, nil
}

// crashingFirst moves the crashing slots to the front, so that they are on the first page of a large service.
func crashingFirst(rows []slotRow, statuses TaskStatuses) []slotRow {
	crashes := make(map[string]int)
	for _, row := range rows {
		crashes[row.TaskID] = min(statuses.exits(statuses.byID[row.TaskID]).Count, 1)
	}
	slices.SortStableFunc(rows, func(a, b slotRow) int { return crashes[b.TaskID] - crashes[a.TaskID] })
	return rows
}
