package view

import (
	"context"

	"github.com/muster/muster/client/converge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// Slots shows a service's rollout: the current and outgoing tasks of each slot.
var Slots = Content{template: "slots", load: loadSlots, Refresh: refreshFast}

type slots struct {
	list[slotRow]
	Report converge.Report
}

type slotRow struct {
	converge.Slot
	// Task occupies the slot. Others are the slot's other tasks that are still serving or draining.
	Task   *taskRow
	Others []taskRow
}

func loadSlots(_ context.Context, r *Request, s *Subject) (any, error) {
	data := slots{Report: s.report}
	var rows []slotRow
	filling := make(map[string]*clusterpb.Task)
	for _, slot := range data.Report.Slots {
		rows = append(rows, slotRow{Slot: slot})
		filling[slot.TaskID] = nil
	}
	others := make(map[uint32][]taskRow)
	for _, t := range s.tasks {
		if _, ok := filling[t.GetId()]; ok {
			filling[t.GetId()] = t
		} else if !lifecycle.Ended(t.GetStatus().GetState()) {
			others[t.GetSlot()] = append(others[t.GetSlot()], s.taskRow(t))
		}
	}
	data.list = paginate(r, rows)
	for i, row := range data.Rows {
		if t := filling[row.TaskID]; t != nil {
			data.Rows[i].Task, data.Rows[i].Others = new(s.taskRow(t)), others[t.GetSlot()]
			delete(others, t.GetSlot()) // do not list these tasks again in the slot's canary row
		}
	}
	return data, nil
}
