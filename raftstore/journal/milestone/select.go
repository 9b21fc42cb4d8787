package milestone

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/docker/go-units"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/raftstore/state"
)

// Select returns the milestones among the events of one command, given the states before and after it. It is pure.
func Select(before, after *state.State, events []*eventspb.Event) (selected []*eventspb.Milestone) {
	c := command{before, after}
	var summaries []*eventspb.Event
	for _, e := range events {
		if s := c.summarize(e); s != nil {
			summaries = append(summaries, s)
		}
	}
	for _, s := range summaries {
		if s.GetType() == event.Stack && s.GetAttributes()[Revision] != "" {
			c.describeRevision(s, summaries)
		}
	}
	for _, s := range summaries {
		if s.GetType() != event.Finding {
			event.Bound(s)
		}
		selected = append(selected, c.withWorkloads(s))
	}
	return selected
}

// command is the change of the state that has caused some events.
type command struct{ before, after *state.State }

// summarize returns the event that a milestone stores for e, or nil if e is routine.
func (c command) summarize(e *eventspb.Event) *eventspb.Event {
	switch e.GetType() {
	case event.Finding:
		return e
	case event.Stack:
		return c.ofStack(e)
	case event.Service:
		return c.ofService(e)
	case event.Task:
		return c.ofTask(e)
	case event.Node:
		return c.ofNode(e)
	case event.Volume:
		return ofVolume(e)
	case event.Cluster:
		return c.ofCluster(e)
	case event.Image:
		return ofBackup(e)
	}
	return nil
}

// summary returns a new event about the object of e.
func summary(e *eventspb.Event, action, description string) *eventspb.Event {
	return &eventspb.Event{
		Position: e.GetPosition(), Time: e.GetTime(), Type: e.GetType(), Id: e.GetId(), Name: e.GetName(), Labels: e.GetLabels(), By: e.GetBy(),
		Action: action, Reason: description, Attributes: make(map[string]string),
	}
}

// observation is a summary without an actor.
func observation(e *eventspb.Event, action, description string) *eventspb.Event {
	s := summary(e, action, description)
	s.By = ""
	return s
}

// failure is an observation of a failure.
func failure(e *eventspb.Event, action, description string) *eventspb.Event {
	s := observation(e, action, description)
	s.Attributes[attrFailed] = "true"
	return s
}

// because appends a reason, if there is one.
func because(description, reason string) string {
	if reason == "" {
		return description
	}
	return description + ": " + reason
}

// transition describes an attribute of e that has an old and a new value, or returns "".
func transition(e *eventspb.Event, key string) string {
	was, changed := e.GetAttributes()[key+".old"]
	if !changed {
		return ""
	}
	return key + " " + cmp.Or(was, "none") + " -> " + cmp.Or(e.GetAttributes()[key+".new"], "none")
}

func (c command) ofCluster(e *eventspb.Event) *eventspb.Event {
	switch action := e.GetAction(); {
	case action == event.Create:
		return summary(e, actionChange, "the cluster was created")
	case action == "recover":
		return summary(e, actionRestore, "the cluster was recovered; changes that this manager did not have are missing above")
	case action == "rotate: root-ca":
		return summary(e, actionChange, "the root certificate was replaced")
	case action != event.Update:
		return ofBackup(e)
	case feature.Timeline.In(c.after.Cluster()) && !feature.Timeline.In(c.before.Cluster()):
		return summary(e, actionChange, "the upgrade was finalized; findings, reboots and leaders are recorded from here on")
	case transition(e, "format") != "":
		return summary(e, actionChange, "state "+transition(e, "format"))
	}
	return summary(e, actionChange, "settings "+strings.ReplaceAll(e.GetAttributes()["changed"], ",", ", "))
}

func ofBackup(e *eventspb.Event) *eventspb.Event {
	switch e.GetAction() {
	case "backup: stored":
		if size, err := strconv.ParseInt(e.GetAttributes()["size"], 10, 64); err == nil {
			return observation(e, actionStored, "stored "+units.HumanSizeWithPrecision(float64(size), 3))
		}
		return observation(e, actionStored, "stored")
	case "backup: failed":
		return failure(e, actionNotStored, because("failed", e.GetReason()))
	case "backup-check: failed":
		return failure(e, actionNotStored, because("the check failed", e.GetReason()))
	case "backup-cleanup: failed":
		return failure(e, actionNotStored, because("the cleanup failed", e.GetReason()))
	}
	return nil
}

func ofVolume(e *eventspb.Event) *eventspb.Event {
	a := e.GetAttributes()
	nodes := "from " + a["from"] + " to " + a["to"]
	switch e.GetAction() {
	case "failover: done":
		return observation(e, actionFailover, "failed over "+nodes)
	case "failover: failed":
		return failure(e, actionFailover, because("the failover "+nodes+" failed", e.GetReason()))
	case "move: done":
		return observation(e, actionChange, "moved "+nodes)
	case "move: failed":
		return failure(e, actionChange, because("the move "+nodes+" failed", e.GetReason()))
	case "restore: done":
		return observation(e, actionRestore, strings.TrimSuffix("restored from backup "+a["backup"], " from backup "))
	case "restore: failed":
		return failure(e, actionRestore, because("failed", e.GetReason()))
	case "copy: missing":
		return failure(e, actionChange, "its copy on "+a["on"]+" is missing")
	case "copy: found":
		return observation(e, actionChange, "its copy on "+a["on"]+" is back")
	case event.Destroy:
		if e.GetNodeId() == "" { // a node also reports the anonymous volumes of each task
			return summary(e, actionRemove, "removed")
		}
	}
	return ofBackup(e)
}
