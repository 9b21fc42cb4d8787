package volumes

import (
	"slices"

	"github.com/muster/muster/internal/volume/group"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// writersOnDisk returns the writers of the volumes on the disk: the standalone containers, and optionally the tasks. A
// stopped container counts unless one of its volumes has a running writer.
func (s *Store) writersOnDisk(withTasks bool) group.Writers {
	s.mu.Lock()
	defer s.mu.Unlock()
	active := make(map[string]bool)
	for _, u := range s.Users.byID {
		for _, name := range u.written() {
			active[name] = active[name] || u.running
		}
	}
	writers := make(group.Writers)
	for _, u := range s.Users.byID {
		if len(u.Volumes) < 2 || !withTasks && !u.isContainer() {
			continue
		}
		written := slices.DeleteFunc(u.written(), func(name string) bool { return Server{Store: s}.check(name, true) != nil })
		if u.running || !slices.ContainsFunc(written, func(name string) bool { return active[name] }) {
			writers.Add(written...)
		}
	}
	return writers
}

// group returns the given volumes and all volumes on the disk that share a writer with them, sorted.
func (s *Store) group(names ...string) []string { return group.Of(s.writersOnDisk(true), names...) }

// markContainerGroups completes the reported volumes, because the managers have no record of standalone containers.
func (s *Store) markContainerGroups(list []*clusterpb.NodeVolume) {
	writers, reported := s.writersOnDisk(false), make(map[string]bool)
	for _, v := range list {
		reported[v.GetSpec().GetName()] = true
	}
	for _, v := range list {
		members := slices.DeleteFunc(group.Of(writers, v.GetSpec().GetName()), func(name string) bool { return !reported[name] })
		if len(members) > 1 {
			v.ContainerGroup = members[0]
		}
	}
}
