package schedules

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/muster/muster/client"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
)

// eventRetention is the age at which events may be dropped.
const eventRetention = 7 * 24 * time.Hour

// object has the fields that both events and lists report.
type object struct{ image, state string }

// follower is a client that builds its view of the services, tasks, nodes and volumes from events alone. It resumes
// through any manager.
type follower struct {
	o    *operator
	stop func()

	mu           sync.Mutex
	objects      map[string]object // by type and ID
	cursor, last *eventspb.Position
	hasGap       bool
	leader       string
}

func newFollower(o *operator) *follower {
	return &follower{o: o, objects: make(map[string]object), cursor: &eventspb.Position{Index: 1}}
}

func (f *follower) start() {
	ctx, cancel := context.WithCancel(f.o.ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		// Before its first response, FollowEvents gives up if there is no leader.
		for ctx.Err() == nil {
			api := eventspb.NewEventServiceClient(f.o.cluster.Control())
			if err := client.FollowEvents(ctx, api, &eventspb.WatchEventsRequest{After: f.cursor}, f.receive, nil); ctx.Err() == nil {
				f.o.notef("# the event stream has ended: %v", err)
				time.Sleep(tickPeriod)
			}
		}
	})
	f.stop = func() {
		cancel()
		wg.Wait()
	}
}

func (f *follower) receive(r *eventspb.WatchEventsResponse) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if gap := r.GetGap(); gap != nil {
		if f.hasGap = true; time.Since(gap.GetTime().AsTime()) < eventRetention {
			f.o.report(violation(errEventsDiffer, "recent events were dropped: %v", gap))
		}
	}
	for _, e := range r.GetEvents() {
		if at := e.GetPosition(); slices.Compare([]uint64{at.GetIndex(), uint64(at.GetNumber())}, []uint64{f.last.GetIndex(), uint64(f.last.GetNumber())}) <= 0 {
			f.o.report(violation(errEventsDiffer, "%v follows position %v", e, f.last))
		}
		f.last = e.GetPosition()
		f.apply(e)
	}
	f.cursor = r.GetCursor()
	return nil
}

func (f *follower) apply(e *eventspb.Event) {
	key := e.GetType() + " " + e.GetId()
	if e.GetType() == event.Volume { // each node reports its own copy
		key += " on " + e.GetNodeId()
	}
	obj, exists := f.objects[key]
	switch action := e.GetAction(); {
	case !slices.Contains([]string{event.Service, event.Task, event.Node, event.Volume}, e.GetType()), strings.HasSuffix(key, " on "):
		return
	case action == event.Remove, action == event.Destroy:
		maps.DeleteFunc(f.objects, func(other string, _ object) bool { return other == key || strings.HasSuffix(other, " on "+e.GetId()) })
		return
	case !exists && action != event.Create:
		return
	case e.GetType() == event.Task && (action == "start" || action == event.Die):
		obj.state = action
	}
	for _, attribute := range []string{"state.new", "updatestate.new"} {
		if value, ok := e.GetAttributes()[attribute]; ok {
			obj.state = value
		}
	}
	obj.image = e.GetImage()
	f.objects[key] = obj
}

// check compares the view with the lists. After a gap, it starts again from the lists, as a client must.
func (f *follower) check() error {
	want, leader, err := f.list()
	if err != nil {
		return violation(errRefused, "list the objects: %v", err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.hasGap {
		f.objects, f.hasGap = maps.Clone(want), false
	}
	for _, objects := range []map[string]object{want, f.objects} {
		for key := range objects {
			got, followed := f.objects[key]
			if listed, exists := want[key]; got != listed || followed != exists {
				return violation(errEventsDiffer, "%s is %+v in the events (exists: %t), and %+v in the list (exists: %t)", key, got, followed, listed, exists)
			}
		}
	}
	if f.leader != "" && f.leader != leader {
		f.o.reach(eventsResumed)
	}
	f.leader = leader
	return nil
}

func (f *follower) list() (objects map[string]object, leader string, _ error) {
	ctx, api := f.o.ctx, f.o.api()
	services, errServices := controlpb.NewServiceServiceClient(api).ListServices(ctx, &controlpb.ListServicesRequest{ShortHistory: true})
	tasks, errTasks := controlpb.NewTaskServiceClient(api).ListTasks(ctx, &controlpb.ListTasksRequest{})
	nodes, errNodes := controlpb.NewNodeServiceClient(api).ListNodes(ctx, &controlpb.ListNodesRequest{})
	stored, errVolumes := controlpb.NewVolumeServiceClient(api).ListVolumes(ctx, &controlpb.ListVolumesRequest{})
	objects = make(map[string]object)
	for _, view := range services.GetServices() {
		s := view.GetService()
		objects[event.Service+" "+s.GetId()] = object{pod.Main(s.GetSpec().GetTask()).GetImage(), rollout.DockerName(s.GetUpdate().GetState())}
	}
	for _, t := range tasks.GetTasks() {
		obj := object{image: pod.Main(t.GetSpec()).GetImage()}
		if state := t.GetStatus().GetState(); state == lifecycle.Running {
			obj.state = "start"
		} else if lifecycle.Ended(state) {
			obj.state = event.Die
		}
		objects[event.Task+" "+t.GetId()] = obj
	}
	for _, view := range nodes.GetNodes() {
		n := view.GetNode()
		objects[event.Node+" "+n.GetId()] = object{state: strings.ToLower(strings.TrimPrefix(n.GetStatus().GetState().String(), "STATE_"))}
		if view.GetLeader() {
			leader = n.GetId()
		}
	}
	for _, view := range stored.GetVolumes() {
		for _, holder := range view.GetHolders() {
			objects[event.Volume+" "+view.GetVolume().GetSpec().GetName()+" on "+holder.GetNodeId()] = object{}
		}
	}
	return objects, leader, errors.Join(errServices, errTasks, errNodes, errVolumes)
}
