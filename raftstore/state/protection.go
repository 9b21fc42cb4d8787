package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/volume/group"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/volume/policy/snapshothook"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
)

// VolumeProtections returns the effective policies by volume name. It omits the volumes to which no setting applies.
// It scans all services, nodes and volumes.
func VolumeProtections(s *State) map[string]*clusterpb.VolumeProtection {
	mounts, cluster := mountSettings(s), s.Cluster().GetBackups().GetSpec()
	if len(mounts) == 0 && !cluster.GetVolumes() && !hasVolumeSettings(s) {
		return nil
	}
	specs, settings, conflicts := make(map[string]*clusterpb.VolumeSpec), make(map[string]map[string]string), make(map[string][]string)
	for name, copies := range volumeSpecs(s) {
		record, _ := s.Volume(name)
		if record.GetRemoved() {
			continue
		}
		if specs[name] = record.GetSpec(); len(copies) > 0 { // a record may omit the options
			specs[name] = copies[max(0, slices.IndexFunc(copies, func(c *clusterpb.VolumeSpec) bool { return !volume.IsExternal(c) }))]
		}
		if merged, problems := mergeSettings(record, copies, mounts[name]); len(merged)+len(problems) > 0 || cluster.GetVolumes() {
			settings[name], conflicts[name] = merged, problems
		}
	}
	if cluster != nil && !cluster.GetVolumes() && len(settings) > 0 {
		inheritBackups(s, specs, settings)
	}
	all, consistencies := make(map[string]*clusterpb.VolumeProtection, len(settings)), writerConsistencies(s)
	for name := range settings {
		p := resolveProtection(s, specs[name], settings[name], consistencies[name])
		p.Problems = append(p.Problems, conflicts[name]...)
		all[name] = p
	}
	return all
}

// hasVolumeSettings reports whether any record or copy of a volume has a setting.
func hasVolumeSettings(s *State) bool {
	for v := range s.Volumes() {
		if policy.Settings(v.GetSpec().GetLabels()) != nil {
			return true
		}
	}
	for n := range s.Nodes() {
		for _, v := range n.GetVolumes() {
			if policy.Settings(v.GetSpec().GetLabels()) != nil {
				return true
			}
		}
	}
	return false
}

// VolumeProtection returns one entry of [VolumeProtections], or nil.
func VolumeProtection(s *State, name string) *clusterpb.VolumeProtection {
	return VolumeProtections(s)[name]
}

// inheritBackups extends a volume's backup settings to the volumes of its group, because a database's files are useless
// without its log.
func inheritBackups(s *State, specs map[string]*clusterpb.VolumeSpec, settings map[string]map[string]string) {
	writers := volumeWriters(s, nil, func(name string) bool { return specs[name] != nil && !volume.IsExternal(specs[name]) })
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		inherited := maps.Clone(settings[name])
		maps.DeleteFunc(inherited, func(key, _ string) bool { return key != policy.BackupLabel && key != policy.KeepLabel })
		if schedule := inherited[policy.BackupLabel]; schedule == "" || policy.IsBackupOff(schedule) {
			continue
		}
		for _, other := range group.Of(writers, name) {
			if settings[other][policy.BackupLabel] == "" {
				settings[other] = policy.Settings(inherited, settings[other])
			}
		}
	}
}

// volumeSpecs returns the specs that nodes report. It has an entry for each volume, even one without a copy. It omits
// the anonymous volumes of tasks, unless a user has configured them.
func volumeSpecs(s *State) map[string][]*clusterpb.VolumeSpec {
	specs := make(map[string][]*clusterpb.VolumeSpec)
	for v := range s.Volumes() {
		specs[v.GetId()] = nil
	}
	for n := range s.Nodes() {
		for _, v := range n.GetVolumes() {
			name := v.GetSpec().GetName()
			_, hasRecord := s.Volume(name)
			if v.GetTransfer() == nil && (v.GetAnonymous() == nil || hasRecord) {
				specs[name] = append(specs[name], v.GetSpec())
			}
		}
	}
	return specs
}

// mountSettings returns the settings of the services' current mounts, by expanded volume name.
func mountSettings(s *State) map[string][]map[string]string {
	all := make(map[string][]map[string]string)
	for svc := range s.Services() {
		for _, m := range pod.Mounts(svc.GetSpec().GetTask()) {
			settings := policy.Settings(m.GetVolume().GetVolume().GetLabels())
			if settings == nil {
				continue
			}
			onlyMount := &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Mounts: []*clusterpb.Mount{m}}}}
			for t := range spec.NextTasks(svc, s.TasksOf(svc.GetId()), s.Nodes()) {
				n, _ := s.Node(cmp.Or(t.GetNodeId(), t.GetSlotNodeId()))
				t.Spec = onlyMount
				for _, name := range spec.VolumesOf(t, n) {
					all[name] = append(all[name], settings)
				}
			}
		}
	}
	return all
}

// writerConsistencies returns the worst consistency of each volume that a service writes to without being frozen.
func writerConsistencies(s *State) map[string]clusterpb.Consistency {
	all := make(map[string]clusterpb.Consistency)
	for svc := range s.Services() {
		c := snapshothook.TaskConsistency(svc.GetSpec().GetTask())
		if c == snapshothook.Frozen {
			continue
		}
		for t := range spec.NextTasks(svc, s.TasksOf(svc.GetId()), s.Nodes()) {
			n, _ := s.Node(cmp.Or(t.GetNodeId(), t.GetSlotNodeId()))
			for _, name := range spec.WritableVolumes(t, n) {
				all[name] = max(all[name], c)
			}
		}
	}
	return all
}

// mergeSettings combines the settings of a volume and of its mounts. Without a record, the copies' labels apply.
func mergeSettings(record *clusterpb.Volume, copies []*clusterpb.VolumeSpec, mounts []map[string]string) (settings map[string]string, problems []string) {
	const conflict = `its %s have different values for %s: choose one with "muster volume update"`
	own := record.GetSpec().GetLabels()
	if record == nil {
		for _, c := range copies {
			own = policy.Settings(own, c.GetLabels())
		}
		// Otherwise any node could obtain a volume's data by reporting a copy that names the node as the standby.
		if slices.ContainsFunc(copies, func(c *clusterpb.VolumeSpec) bool { return standbyOf(c) != standbyOf(copies[0]) }) {
			delete(own, policy.StandbyLabel)
			problems = append(problems, fmt.Sprintf(conflict, "copies", policy.StandbyLabel))
		}
		// Likewise, a node must not choose a command that runs with a service's secrets.
		if policy.Tested(own) && !policy.Tested(policy.Settings(mounts...)) {
			problems = append(problems, `a backup test needs a service, and does not start standalone containers: `+
				`deploy the volume in a stack, or run "muster volume update --backup-test off"`)
		}
		delete(own, policy.TestLabel)
		delete(own, policy.TestServiceLabel)
	}
	settings = policy.Settings(mounts...)
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		if own[key] == "" && slices.ContainsFunc(mounts, func(m map[string]string) bool { return m[key] != "" && m[key] != settings[key] }) {
			problems = append(problems, fmt.Sprintf(conflict, "mounts", key))
		}
	}
	return policy.Settings(settings, own), problems
}

func standbyOf(v *clusterpb.VolumeSpec) string { return v.GetLabels()[policy.StandbyLabel] }

// ResolveProtection returns the policy that the volume v has with the given settings.
func ResolveProtection(s *State, v *clusterpb.VolumeSpec, settings map[string]string) *clusterpb.VolumeProtection {
	return resolveProtection(s, v, settings, writerConsistencies(s)[v.GetName()])
}

func resolveProtection(s *State, v *clusterpb.VolumeSpec, settings map[string]string, c clusterpb.Consistency) *clusterpb.VolumeProtection {
	p, _ := policy.Parse(settings)
	p.Consistency = c
	err := policy.Validate(v, settings)
	if err == nil && policy.NeedsCluster(settings) {
		err = feature.VolumeProtection.Require(s.Cluster(), "a backup or standby of a volume")
	}
	if err != nil {
		p.Problems = []string{err.Error()}
	}
	if volume.IsExternal(v) || !feature.VolumeProtection.In(s.Cluster()) {
		return &clusterpb.VolumeProtection{
			BackupOff: p.GetBackupOff(), BackupExternal: p.GetBackupExternal(), MaxPause: p.GetMaxPause(), Problems: p.GetProblems(),
		}
	}
	policy.Resolve(p, settings, s.Cluster().GetBackups().GetSpec())
	if p.GetStandby() != "" {
		findStandbyNode(p, s)
	}
	if p.GetStandbyAuto() || p.GetFailoverAfter() != nil {
		if err := feature.AutomaticFailover.Require(s.Cluster(), "an automatic standby or failover"); err != nil {
			p.StandbyAuto, p.FailoverAfter, p.FailoverMaxAge = false, nil, nil
			p.Problems = append(p.Problems, err.Error())
		}
	}
	return p
}

func findStandbyNode(p *clusterpb.VolumeProtection, s *State) {
	var matches []string
	for n := range s.Nodes() {
		if n.GetId() == p.GetStandby() {
			matches = []string{n.GetId()}
			break
		}
		if lifecycle.NodeName(n) == p.GetStandby() {
			matches = append(matches, n.GetId())
		}
	}
	switch len(matches) {
	case 0:
		p.StandbyAuto = p.GetStandby() == policy.Auto
		if p.GetStandbyAuto() {
			return
		}
		p.Problems = append(p.Problems, fmt.Sprintf(`there is no node %s for its standby: use a hostname or a full ID from "muster node ls"`, p.GetStandby()))
	case 1:
		p.StandbyNodeId = matches[0]
	default:
		p.Problems = append(p.Problems, fmt.Sprintf("%d nodes are named %s: specify its standby by node ID", len(matches), p.GetStandby()))
	}
}
