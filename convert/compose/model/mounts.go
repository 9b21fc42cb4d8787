package model

import "strings"

// undoMountGuesses reverts some of compose-go's changes to mounts, because they are wrong for muster.
func (m *Model) undoMountGuesses() {
	for _, workload := range m.Workloads() {
		for _, container := range append(workload.Get("pre_start").Items(), workload) {
			if volumes := container.Get("volumes"); volumes.IsList() {
				var mounts []any
				for _, mount := range volumes.Items() {
					mounts = append(mounts, m.withoutGuesses(mount))
				}
				volumes.replace(mounts)
			}
		}
	}
}

func (m *Model) withoutGuesses(mount Value) any {
	if !mount.IsMapping() {
		return mount.raw
	}
	// Keep the short syntax: without interpolation, ${DATA}:/data could be either a bind or a volume.
	if m.options.SkipInterpolation && strings.Contains(mount.Written(), "$") {
		return mount.Written()
	}
	// Remove create_host_path if compose-go added it. As in Swarm, a node must not create an empty
	// directory for a missing bind source.
	bind := mount.Get("bind")
	if create := bind.Get("create_host_path"); create.IsSet() && !m.options.BindHost && !m.sources.has(create) {
		create.remove()
	}
	if len(bind.Entries()) == 0 {
		bind.remove()
	}
	return mount.raw
}
