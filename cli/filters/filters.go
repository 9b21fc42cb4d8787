// Package filters defines the list filters shared by the commands' --filter and the Engine API.
package filters

import (
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/docker"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/spec"
)

// Services returns the service filters.
func Services() []noun.Filter[*controlpb.ServiceView] {
	type view = *controlpb.ServiceView
	return []noun.Filter[view]{
		noun.Prefix("id", func(v view) string { return v.GetService().GetId() }),
		noun.Labels("label", func(v view) map[string]string { return v.GetService().GetSpec().GetLabels() }),
		noun.Word("mode", func(v view) string { return spec.Mode(v.GetService().GetSpec()) }, spec.Modes()...),
		noun.Prefix("name", func(v view) string { return v.GetService().GetSpec().GetName() }),
		noun.Word("runtime", func(view) string { return "container" }, "container", "plugin"),
	}
}

// Files returns the secret and config filters.
func Files() []noun.Filter[*controlpb.FileView] {
	type view = *controlpb.FileView
	return []noun.Filter[view]{
		noun.Prefix("id", func(v view) string { return v.GetFile().GetId() }),
		noun.Labels("label", func(v view) map[string]string { return v.GetFile().GetSpec().GetLabels() }),
		noun.Prefix("name", func(v view) string { return v.GetFile().GetSpec().GetName() }),
	}
}

// Networks returns the network filters. As in Docker, id and name are regular expressions.
func Networks() []noun.Filter[*controlpb.NetworkView] {
	type view = *controlpb.NetworkView
	return []noun.Filter[view]{
		dangling(UnusedNetwork),
		noun.Word("driver", func(v view) string { return docker.NetworkDriver(v.GetNetwork()) }, "overlay", "bridge", "host", "null", "macvlan", "ipvlan"),
		noun.Pattern("id", func(v view) string { return v.GetNetwork().GetId() }),
		noun.Labels("label", func(v view) map[string]string { return v.GetNetwork().GetSpec().GetLabels() }),
		noun.Pattern("name", func(v view) string { return v.GetNetwork().GetSpec().GetName() }),
		noun.Word("scope", func(v view) string { return docker.NetworkScope(v.GetNetwork()) }, "swarm", "global", "local"),
		noun.Word("type", networkType, "custom", "builtin"),
	}
}

// networkType distinguishes user-created networks from built-in ones.
func networkType(v *controlpb.NetworkView) string {
	if id := v.GetNetwork().GetId(); id == network.Ingress || network.IsPredefined(id) {
		return "builtin"
	}
	return "custom"
}

// UnusedNetwork reports whether pruning may remove the network.
func UnusedNetwork(v *controlpb.NetworkView) bool {
	return networkType(v) == "custom" && v.GetServices() == 0 && v.GetTasks() == 0
}

// Volumes returns the volume filters.
func Volumes() []noun.Filter[*controlpb.VolumeView] {
	type view = *controlpb.VolumeView
	return []noun.Filter[view]{
		dangling(func(v view) bool { return len(v.GetServices()) == 0 }),
		noun.Word("driver", func(view) string { return docker.VolumeDriver }, docker.VolumeDriver),
		noun.Pattern("group", func(v view) string { return v.GetVolume().GetPolicy().GetGroup() }),
		noun.Labels("label", func(v view) map[string]string { return v.GetVolume().GetSpec().GetLabels() }),
		noun.Pattern("name", func(v view) string { return v.GetVolume().GetSpec().GetName() }),
	}
}

// UnusedVolume reports whether pruning may remove the volume.
func UnusedVolume(v *controlpb.VolumeView) bool {
	return len(v.GetServices()) == 0 && !v.GetVolume().GetRemoved()
}

func dangling[T any](is func(T) bool) noun.Filter[T] {
	const key = "dangling"
	return noun.Filter[T]{
		Key:   key,
		Check: func(f render.Filters) error { return f.Check(key, "true", "false", "1", "0") },
		Match: func(f render.Filters, t T) bool {
			if is(t) {
				return f.Match(key, "true") || f.Match(key, "1")
			}
			return f.Match(key, "false") || f.Match(key, "0")
		},
	}
}
