package restriction

import (
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/volume/anonymous"
	"github.com/muster/muster/manager/control"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// The keys of the controller are the names of volumes, and these two, which no volume can have.
const (
	allKey   = "@all"
	sweepKey = "@sweep"
)

// Controller stores the [Writers] of volumes, and deletes a record once the volume and its backups are gone.
func Controller() *control.Controller {
	return &control.Controller{
		Name:   "volume restrictions",
		Keys:   func(*state.State) []string { return []string{allKey, sweepKey} },
		KeysOf: keysOf,
		Plan: func(st *state.State, key string, _ time.Time) ([]*raftpb.Change, time.Duration) {
			switch {
			case !feature.VolumeRestrictions.In(st.Cluster()):
				return nil, 0
			case key == sweepKey:
				return sweep(st), 0
			case key == allKey:
				return plan(st, candidates(st)...), 0
			}
			return plan(st, key), 0
		},
	}
}

func keysOf(st *state.State, ref state.Ref) []string {
	if !feature.VolumeRestrictions.In(st.Cluster()) {
		return nil
	}
	switch ref.Kind {
	case state.KindCluster: // the state format, or a secret that the cluster now uses
		return []string{allKey}
	case state.KindService:
		svc, _ := st.Service(ref.ID)
		return keysOfService(st, svc)
	case state.KindTask:
		t, _ := st.Task(ref.ID)
		return keysOfTask(st, t)
	case state.KindNode:
		n, _ := st.Node(ref.ID)
		return append(keysOfNode(st, n), sweepKey)
	case state.KindVolume:
		return []string{ref.ID, sweepKey}
	case state.KindBackupSet:
		return []string{sweepKey}
	default:
		return nil
	}
}

// candidates returns the volumes whose records may be missing or outdated.
func candidates(st *state.State) (names []string) {
	for svc := range st.Services() {
		names = append(names, keysOfService(st, svc)...)
	}
	for t := range st.Tasks() {
		if isUnfinished(t) {
			names = append(names, keysOfTask(st, t)...)
		}
	}
	for n := range st.Nodes() {
		names = append(names, keysOfNode(st, n)...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func keysOfService(st *state.State, svc *clusterpb.Service) []string {
	names := slices.DeleteFunc(declaredVolumes(svc.GetSpec()), func(pattern string) bool { return strings.HasSuffix(pattern, "*") })
	if len(names) > 0 && !isRestricted(writerOfSpec(st, svc.GetSpec())) {
		names = withWriters(st, names)
	}
	return append(names, withWriters(st, adoptedVolumes(svc.GetSpec().GetName(), svc.GetSpec().GetTask()))...)
}

func keysOfTask(st *state.State, t *clusterpb.Task) []string {
	names := writtenVolumes(st, t)
	if len(names) == 0 || isRestricted(writerOfTask(st, t)) {
		return names
	}
	// A reserved name that only the task has comes from a template, which gives an additional slot a new volume.
	names = slices.DeleteFunc(names, func(name string) bool { return IsReserved(st, name) })
	return withWriters(st, names)
}

// keysOfNode returns the volumes without a record that a node has named after a task.
func keysOfNode(st *state.State, n *clusterpb.Node) (names []string) {
	for _, v := range n.GetVolumes() {
		name := v.GetSpec().GetName()
		if _, recorded := state.VolumeRestriction(st, name); anonymous.IsName(name) && !recorded {
			names = append(names, name)
		}
	}
	return names
}

// withWriters keeps the names of the volumes that have recorded or inferred writers. An unrestricted service affects no others.
func withWriters(st *state.State, names []string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return len(knownWriters(st, name)) == 0 })
}

// plan updates the records of volumes. An anonymous volume gets a record even without writers, because an unknown writer
// counts as admin-only.
func plan(st *state.State, names ...string) (changes []*raftpb.Change) {
	for _, name := range names {
		record, recorded := state.VolumeRestriction(st, name)
		writers := nextWriters(st, name)
		isNewAnonymous := !recorded && reportedAnonymous(st, name) != nil
		isOutdated := !slices.EqualFunc(record.GetWriters(), writers, isSame)
		if isNewAnonymous || isOutdated && isNeeded(st, name) {
			changes = append(changes, state.PutVolumeRestriction(&clusterpb.VolumeRestriction{Name: name, Version: record.GetVersion(), Writers: writers}))
		}
	}
	return changes
}

// isNeeded reports whether a volume's data exists or is about to be used.
func isNeeded(st *state.State, name string) bool {
	_, isDefined := st.Volume(name)
	_, hasBackups := state.BackupSet(st, name)
	exists := isDefined || hasBackups || len(state.VolumeHolders(st, name)) > 0
	return exists || len(usesOf(st, name, nil)) > 0 || isAdopted(st, name)
}

// sweep deletes the records that are no longer needed.
func sweep(st *state.State) (changes []*raftpb.Change) {
	var reported map[string]bool
	for r := range state.VolumeRestrictions(st) {
		if reported == nil {
			reported = reportedNames(st)
		}
		if !reported[r.GetName()] && !isNeeded(st, r.GetName()) {
			changes = append(changes, state.DeleteVolumeRestriction(r))
		}
	}
	return changes
}

func reportedNames(st *state.State) map[string]bool {
	names := make(map[string]bool)
	for n := range st.Nodes() {
		for _, v := range n.GetVolumes() {
			names[v.GetSpec().GetName()] = true
		}
	}
	return names
}
