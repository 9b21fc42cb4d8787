// Package split locates the data that exists separately on each node that runs a service: its bind mounts, and the
// volumes that its replicas share. The scheduler, its warnings and the findings read the same facts from here. See
// manager/scheduler/DESIGN.md.
package split

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/hostdata"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// maxNamedNodes limits how many nodes a message names.
const maxNamedNodes = 5

// Storage is a bind mount or a volume whose content depends on the node. It is comparable.
type Storage struct {
	// Either Bind or Volume is set.
	Bind   hostdata.Dir
	Volume string
	// ReadOnly is set for storage that the service only reads.
	ReadOnly bool
	// Shared is set if several replicas use the storage.
	Shared bool
	// Followed is set for a volume that binds its tasks to one copy. See [spec.FollowsVolume].
	Followed bool
	// guessed is set for a bind mount that may or may not be a directory of the project.
	guessed bool
}

// String names the storage: "volume data".
func (s Storage) String() string {
	switch {
	case s.Volume != "":
		return "volume " + s.Volume
	case s.Bind.Slot != 0:
		return fmt.Sprintf("bind mount %s of slot %d", s.Bind.Source, s.Bind.Slot)
	}
	return "bind mount " + s.Bind.Source
}

// Service answers queries about one service in one state. It is not safe for concurrent use.
type Service struct {
	state   *state.State
	service *clusterpb.Service
	// external has an entry for each volume that was looked up. It is true if the volume is on a file server.
	external map[string]bool
	// nodes and holds are the same relation, in order and as a set.
	nodes map[source][]string
	holds map[holding]bool
	// started has each slot's tasks, newest first. It is set by load.
	started map[uint32][]*clusterpb.Task
	// Peers caches [Service.findPeers].
	Peers func() []*Peer
}

// source identifies a [Storage], regardless of how it is used.
type source struct {
	bind   hostdata.Dir
	volume string
}

type holding struct {
	source source
	nodeID string
}

// For returns the view of a service, which need not be in the state.
func For(st *state.State, svc *clusterpb.Service) *Service {
	s := &Service{state: st, service: svc, external: make(map[string]bool), nodes: make(map[source][]string), holds: make(map[holding]bool)}
	s.Peers = sync.OnceValue(s.findPeers)
	return s
}

// Of returns the storage of a task, except the storage that the user allows to be split.
func (s *Service) Of(t *clusterpb.Task) (all []Storage) {
	mounts := pod.Mounts(t.GetSpec())
	if len(mounts) == 0 || spec.IsGlobal(s.service.GetSpec()) {
		return nil
	}
	mounts, shared := slices.DeleteFunc(mounts, s.allowsSplit), spec.Replicas(s.service.GetSpec()) > 1
	for _, d := range hostdata.Of(t) {
		if next := (Storage{Bind: d, Shared: shared && d.Slot == 0}); slices.ContainsFunc(mounts, d.IsSourceOf) && !slices.Contains(all, next) {
			all = append(all, next)
		}
	}
	// A volume per slot always binds its task, and one on a file server is the same everywhere.
	local := &clusterpb.Task{ServiceId: t.GetServiceId(), ServiceName: t.GetServiceName(), ServiceLabels: t.GetServiceLabels()}
	local.Spec = &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Mounts: slices.DeleteFunc(mounts, func(m *clusterpb.Mount) bool {
		return volume.IsExternal(m.GetVolume().GetVolume()) || strings.Contains(m.GetVolume().GetVolume().GetName(), ".Task.")
	})}}}
	for _, name := range spec.VolumesOf(local, nil) {
		if s.loadVolume(name); !s.external[name] {
			v, _ := s.state.Volume(name)
			readOnly := !slices.Contains(spec.WritableVolumes(local, nil), name)
			all = append(all, Storage{Volume: name, ReadOnly: readOnly, Shared: shared, Followed: spec.FollowsVolume(s.service, t, name, v)})
		}
	}
	return all
}

func (s *Service) allowsSplit(m *clusterpb.Mount) bool { return s.lists(hostdata.AllowSplitLabel, m) }

func (s *Service) lists(label string, m *clusterpb.Mount) bool {
	return hostdata.Lists(s.service.GetSpec(), label, m)
}

// loadVolume locates a volume once, because that visits every node.
func (s *Service) loadVolume(name string) {
	if _, known := s.external[name]; known {
		return
	}
	of := source{volume: name}
	for _, c := range state.VolumeCopies(s.state, name) {
		if !c.GetMissing() {
			s.add(of, c.GetNodeId())
		}
	}
	v, _ := s.state.Volume(name)
	s.external[name] = volume.IsExternal(v.GetSpec()) || len(s.nodes[of]) == 0 && slices.ContainsFunc(state.VolumeHolders(s.state, name), func(n *clusterpb.Node) bool {
		return volume.IsExternal(volume.On(n, name).GetSpec())
	})
}

func (s *Service) add(of source, nodeID string) {
	if h := (holding{of, nodeID}); !s.holds[h] {
		s.holds[h], s.nodes[of] = true, append(s.nodes[of], nodeID)
	}
}

// locate loads the nodes of a storage, and returns their key.
func (s *Service) locate(of Storage) source {
	if of.Volume == "" {
		s.load()
	} else {
		s.loadVolume(of.Volume)
	}
	return source{of.Bind, of.Volume}
}

func (s *Service) has(of Storage, nodeID string) bool {
	key := s.locate(of)
	return s.holds[holding{key, nodeID}]
}

// Nodes returns the IDs of the nodes that may have data of the storage. The result must not be modified.
func (s *Service) Nodes(of Storage) []string {
	key := s.locate(of)
	return s.nodes[key]
}

// LastNode returns the ID of the node on which a slot last ran with the storage's data, or "".
func (s *Service) LastNode(number uint32, of Storage) string {
	s.load()
	for _, t := range s.started[number] {
		if s.has(of, t.GetNodeId()) {
			return t.GetNodeId()
		}
	}
	return ""
}

// load reads the task history and the nodes' records. The history covers the tasks from before state format 5.
func (s *Service) load() {
	if s.started != nil {
		return
	}
	s.started = make(map[uint32][]*clusterpb.Task)
	for _, t := range slices.SortedFunc(s.state.TasksOf(s.service.GetId()), lifecycle.NewestFirst) {
		if _, exists := s.state.Node(t.GetNodeId()); exists && hostdata.Started(t) {
			s.started[t.GetSlot()] = append(s.started[t.GetSlot()], t)
			for _, d := range hostdata.Of(t) {
				s.add(source{bind: d}, t.GetNodeId())
			}
		}
	}
	for n := range s.state.Nodes() {
		for _, b := range n.GetWrittenBinds() {
			if b.GetService() == s.service.GetSpec().GetName() {
				s.add(source{bind: hostdata.Dir{Source: b.GetSource(), Slot: b.GetSlot()}}, n.GetId())
			}
		}
	}
}

// describe returns the problem that arises if tasks use the storage on the given nodes, or "" if there is none.
func (s *Service) describe(of Storage, used map[string]bool) string {
	data := s.Nodes(of)
	empty := slices.DeleteFunc(slices.Collect(maps.Keys(used)), func(id string) bool { return of.Followed || s.has(of, id) })
	switch all := slices.Concat(data, empty); {
	case len(empty) > 0 && len(data) > 0:
		return fmt.Sprintf("tasks on %s do not see the data that %s has on %s", s.names(empty), of, s.names(data))
	case len(all) > 1 && !of.ReadOnly && (len(used) > 1 || !s.isPinned()):
		return fmt.Sprintf("%s each have their own data in %s, and it is not synchronized", s.names(all), of)
	}
	return ""
}

func (s *Service) names(ids []string) string {
	var names []string
	for _, id := range ids {
		names = append(names, state.NodeName(s.state, id))
	}
	slices.Sort(names)
	names = slices.Compact(names)
	if len(names) == 1 {
		return "node " + names[0]
	}
	return "nodes " + text.List(names, maxNamedNodes)
}

// isPinned reports whether the service's placement rules admit only one node. The user has then selected the data.
func (s *Service) isPinned() bool {
	placement, admitted := s.service.GetSpec().GetTask().GetPlacement(), 0
	constraints, _ := constraint.ParseAll(placement.GetConstraints()) // validated with the spec
	for n := range s.state.Nodes() {
		if constraint.MatchAll(constraints, n) && constraint.Selected(placement, n) {
			admitted++
		}
	}
	return admitted == 1
}

// remedy returns the ways to keep the tasks on one copy of the storage, and to accept separate ones.
func (s *Service) remedy(of Storage) string {
	name := s.service.GetSpec().GetName()
	pin, allow := "a constraint such as node.hostname==NODE", fmt.Sprintf("set the service's label %s=true (deploy.labels in a stack)", hostdata.AllowSplitLabel)
	if kubename.Owner(s.service.GetSpec().GetLabels()) != "" {
		pin, allow = "a nodeSelector", fmt.Sprintf(`set the workload's annotation %s: "true"`, hostdata.AllowSplitAnnotation)
	}
	if of.Volume == "" {
		return fmt.Sprintf("to keep %s on the node with its data, use a named volume or %s; "+
			"if the directory is shared between the nodes or its content does not matter, %s", name, pin, allow)
	}
	var steps []string
	if len(s.Nodes(of)) > 1 {
		steps = append(steps, fmt.Sprintf(`select a copy with "muster volume choose --node NODE %s"`, of.Volume))
	}
	if !of.Followed {
		steps = append(steps, fmt.Sprintf(`keep all tasks with the data: run "muster volume update --scope single %s", `+
			`set x-muster.scope: single on the volume in a stack, or add %s`, of.Volume, pin))
	}
	return strings.Join(steps, ", and then ") + "; if separate data is intended, " + allow
}
