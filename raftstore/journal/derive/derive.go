// Package derive computes the events of a command by comparing the states before and after it. It
// is pure, so all managers derive the same events in the same order.
//
// An event contains only values that this package selects explicitly. For the rest of a spec the event lists only the
// names of changed fields, so that no credential can leak into an event.
package derive

import (
	"cmp"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// Events returns the events of cmd, given the states before and after the command, and the command's outcome. A command
// that was rejected or repeats an earlier request has no events.
func Events(before, after *state.State, cmd *raftpb.Command, out state.Outcome) []*eventspb.Event {
	if _, repeated := before.Applied(cmd.GetRequestId()); repeated || out.Err != nil {
		return nil
	}
	d := &diff{before: before, after: after, origin: cmd.GetOrigin(), time: timestamppb.New(after.Time)}
	changed := make(map[object]bool, len(out.Touched))
	for _, ref := range out.Touched {
		if o := (object{ref.Kind, ref.ID}); !changed[o] {
			changed[o] = true
			d.compare(o)
		}
	}
	for _, c := range cmd.GetChanges() {
		if n := c.GetNote(); n != nil {
			d.note(n, cmd.GetOrigin())
		}
	}
	return d.events
}

type object struct {
	kind state.Kind
	id   string
}

// diff collects the events of one command.
type diff struct {
	before, after *state.State
	origin        *eventspb.Origin
	time          *timestamppb.Timestamp
	events        []*eventspb.Event
}

func (d *diff) compare(o object) {
	switch o.kind {
	case state.KindCluster:
		clusterEvents(d, d.before.Cluster(), d.after.Cluster())
	case state.KindSecrets:
		keyEvents(d, d.before.Secrets(), d.after.Secrets())
	case state.KindFile:
		compareBy(d, o.id, (*state.State).File, fileEvents)
	case state.KindFileContent: // reported as a revision of its secret or config
	case state.KindDocument: // reported through the objects that the document translates to
	case state.KindBalancer, state.KindReceiver, state.KindSilence, state.KindVolumeRestriction: // only the audit log records them
	case state.KindBackupSet:
		compareBy(d, o.id, state.BackupSet, backupSetEvents)
	case state.KindHost:
		compareBy(d, o.id, (*state.State).Host, hostEvents)
	case state.KindNetwork:
		compareBy(d, o.id, (*state.State).Network, networkEvents)
	case state.KindNode:
		compareBy(d, o.id, (*state.State).Node, nodeEvents)
	case state.KindService:
		compareBy(d, o.id, (*state.State).Service, serviceEvents)
	case state.KindStack:
		compareBy(d, o.id, state.Stack, stackEvents)
	case state.KindTask:
		compareBy(d, o.id, (*state.State).Task, taskEvents)
	case state.KindUser:
		compareBy(d, o.id, userNamed, userEvents)
	case state.KindVolume:
		compareBy(d, o.id, (*state.State).Volume, volumeEvents)
	default: // a kind without its own rule still gets an event
		d.add(subject{kind: string(o.kind), id: o.id}, event.Update, "", nil)
	}
}

// compareBy passes both versions of an object to the function that derives its events. At most one version is nil.
func compareBy[T any](d *diff, key string, get func(*state.State, string) (*T, bool), rule func(d *diff, old, now *T)) {
	old, _ := get(d.before, key)
	if now, _ := get(d.after, key); old != now {
		rule(d, old, now)
	}
}

// latest returns the current version of an object, or the previous version if the command removed
// it. It returns nil if neither exists.
func latest[T any](d *diff, key string, get func(*state.State, string) (*T, bool)) *T {
	o, ok := get(d.after, key)
	if !ok {
		o, _ = get(d.before, key)
	}
	return o
}

func (d *diff) note(n *eventspb.Note, proposer *eventspb.Origin) {
	if e := n.GetEvent(); e != nil {
		d.origin = proposer
		d.add(subject{
			kind: e.GetType(), id: e.GetId(), name: e.GetName(), labels: e.GetLabels(),
			serviceID: e.GetServiceId(), serviceName: e.GetServiceName(), nodeID: e.GetNodeId(),
		}, e.GetAction(), e.GetReason(), e.GetAttributes())
		return
	}
	var s subject
	switch n.GetType() {
	case event.Node:
		s = nodeSubject(latest(d, n.GetId(), (*state.State).Node))
	case event.Service:
		s = serviceSubject(latest(d, n.GetId(), (*state.State).Service))
	case event.Task:
		s = taskSubject(d, latest(d, n.GetId(), (*state.State).Task))
	}
	if s.id != "" {
		d.origin = cmp.Or(n.GetOrigin(), proposer)
		d.add(s, n.GetAction(), n.GetReason(), n.GetAttributes())
	}
}

// subject holds the fields that all events of one object share.
type subject struct {
	kind, id, name                        string
	serviceID, serviceName, nodeID, image string
	labels                                map[string]string
}

func (d *diff) add(s subject, action, reason string, a attributes) {
	e := &eventspb.Event{
		Position: &eventspb.Position{Index: d.after.Index, Number: uint32(len(d.events) + 1)},
		Time:     d.time,
		Action:   action, By: d.actor(s), Reason: reason, Attributes: a,
		Type: s.kind, Id: s.id, Name: s.name, Image: s.image, Labels: s.labels,
		ServiceId: s.serviceID, ServiceName: s.serviceName, NodeId: s.nodeID, NodeName: d.nodeName(s.nodeID),
	}
	event.Bound(e)
	d.events = append(d.events, e)
}

// update adds an update event if there are any attributes.
func (d *diff) update(s subject, reason string, a attributes) {
	if len(a) > 0 {
		d.add(s, event.Update, reason, a)
	}
}

// actor returns the actor of an event. A command without an origin consists of node reports, so the
// actor is the node that the event's subject belongs to.
func (d *diff) actor(s subject) string {
	switch o := d.origin; {
	case o.GetComponent() != "":
		return "manager/" + strings.ReplaceAll(o.GetComponent(), " ", "-")
	case o.GetUser() != "" && o.GetNodeId() != "":
		return o.GetUser() + "@" + d.nodeName(o.GetNodeId())
	case o.GetUser() != "":
		return o.GetUser()
	case o.GetNodeId() != "":
		return "node/" + d.nodeName(o.GetNodeId())
	case s.nodeID != "":
		return "node/" + d.nodeName(s.nodeID)
	case s.kind == event.Node:
		return "node/" + d.nodeName(s.id)
	}
	return "manager"
}

// nodeName returns a node's hostname, or its ID if the hostname is not known yet.
func (d *diff) nodeName(nodeID string) string {
	return cmp.Or(lifecycle.NodeName(latest(d, nodeID, (*state.State).Node)), nodeID)
}
