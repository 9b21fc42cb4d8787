package model

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/interpolation"
	"github.com/compose-spec/compose-go/v2/tree"

	"github.com/muster/muster/internal/homepath"
	"github.com/muster/muster/internal/volume/project"
)

// keepBindHost selects host paths if the user has made no choice, and the stack's previous deploy used them.
func (m *Model) keepBindHost(deploy *project.Deploy) {
	if m.options.BindHost || m.options.BindConfig || deploy == nil || !m.hasBinds() {
		return
	}
	m.options.BindHost = deploy.Deployed(m.options.Name).Inputs.GetBindHost()
	deploy.KeepsHostPaths = m.options.BindHost
}

func (m *Model) hasBinds() bool {
	isBind := func(mount Value) bool { return mount.IsMapping() && mount.Get("type").Text() == "bind" }
	for _, workload := range m.Workloads() {
		for _, container := range append(workload.Get("pre_start").Items(), workload) {
			if slices.ContainsFunc(container.Get("volumes").Items(), isBind) {
				return true
			}
		}
	}
	return false
}

// oneLetterVolume matches NAME:/PATH[:OPTIONS] if NAME is a single letter. compose-go reads that letter as a Windows
// drive. A bind from a drive has a second path, so it does not match.
var oneLetterVolume = regexp.MustCompile(`^([a-zA-Z]):(/[^:]*)(?::([a-zA-Z,]+))?$`)

// withMountCasts adds a conversion of such mounts to the long syntax. It must precede the merge, which would drop one of
// two mounts that end in ":ro", because it takes that for their target. It also rewrites what compose-go reads
// differently: a quoted tmpfs mode such as "0o700", and a path such as ~name in an included file.
func withMountCasts(casts map[tree.Path]interpolation.Cast) map[tree.Path]interpolation.Cast {
	casts = maps.Clone(casts)
	maps.Copy(casts, homepath.Casts(func() {}))
	for _, container := range []string{"services.*", "jobs.*", "services.*.pre_start.[]", "jobs.*.pre_start.[]"} {
		casts[tree.NewPath(container, "volumes", tree.PathMatchList)] = func(short string) (any, error) {
			return expandOneLetterVolume(homepath.RewriteMount(short))
		}
		casts[tree.NewPath(container, "volumes", tree.PathMatchList, "tmpfs", "mode")] = trimOctalPrefix
	}
	return casts
}

func trimOctalPrefix(mode string) (any, error) { return strings.TrimPrefix(mode, "0o"), nil }

func expandOneLetterVolume(short string) (any, error) {
	parts := oneLetterVolume.FindStringSubmatch(short)
	if parts == nil {
		return short, nil
	}
	mount, options := map[string]any{"type": "volume", "source": parts[1], "target": parts[2]}, strings.Split(parts[3], ",")
	if slices.Contains(options, "ro") {
		mount["read_only"] = true
	}
	if slices.Contains(options, "nocopy") {
		mount["volume"] = map[string]any{"nocopy": true}
	}
	return mount, nil
}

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
	// Keep the short syntax: without interpolation, ${DATA}:/data could be either a bind or a volume. The conversion of
	// one-letter volumes is part of the interpolation.
	if m.options.SkipInterpolation && (strings.Contains(mount.Written(), "$") || oneLetterVolume.MatchString(mount.Written())) {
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
