package filter

import (
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/spec"
)

// Services returns the service filters.
func Services() []Filter[*controlpb.ServiceView] {
	type view = *controlpb.ServiceView
	return []Filter[view]{
		Prefix("id", func(v view) string { return v.GetService().GetId() }),
		Labels("label", func(v view) map[string]string { return v.GetService().GetSpec().GetLabels() }),
		Word("mode", func(v view) string { return spec.Mode(v.GetService().GetSpec()) }, spec.Modes()...),
		Prefix("name", func(v view) string { return v.GetService().GetSpec().GetName() }),
		Word("runtime", func(view) string { return "container" }, "container", "plugin"),
	}
}

// Files returns the secret and config filters.
func Files() []Filter[*controlpb.FileView] {
	type view = *controlpb.FileView
	return []Filter[view]{
		Prefix("id", func(v view) string { return v.GetFile().GetId() }),
		Labels("label", func(v view) map[string]string { return v.GetFile().GetSpec().GetLabels() }),
		Prefix("name", func(v view) string { return v.GetFile().GetSpec().GetName() }),
	}
}

// Networks returns the network filters. As in Docker, id and name are regular expressions.
func Networks() []Filter[*controlpb.NetworkView] {
	type view = *controlpb.NetworkView
	return []Filter[view]{
		dangling(danglingNetwork),
		driver(func(v view) string { return docker.NetworkDriver(v.GetNetwork()) }),
		Pattern("id", func(v view) string { return v.GetNetwork().GetId() }),
		Labels("label", func(v view) map[string]string { return v.GetNetwork().GetSpec().GetLabels() }),
		Pattern("name", func(v view) string { return v.GetNetwork().GetSpec().GetName() }),
		Word("scope", func(v view) string { return docker.NetworkScope(v.GetNetwork()) }, "swarm", "global", "local"),
		Word("type", networkType, "custom", "builtin"),
	}
}

// networkType distinguishes user-created networks from built-in ones.
func networkType(v *controlpb.NetworkView) string {
	n := v.GetNetwork()
	if n.GetId() == network.Ingress || network.IsPredefined(n.GetId()) || n.GetSpec().GetName() == network.DriverBridge {
		return "builtin"
	}
	return "custom"
}

// UnusedNetwork reports whether pruning may remove the network.
func UnusedNetwork(v *controlpb.NetworkView) bool {
	return danglingNetwork(v) && !v.GetKeptForRollback()
}

func danglingNetwork(v *controlpb.NetworkView) bool {
	return networkType(v) == "custom" && v.GetServices() == 0 && v.GetTasks() == 0
}

// Volumes returns the volume filters.
func Volumes() []Filter[*controlpb.VolumeView] {
	type view = *controlpb.VolumeView
	return []Filter[view]{
		dangling(func(v view) bool { return len(v.GetServices()) == 0 }),
		driver(func(view) string { return docker.VolumeDriver }),
		Pattern("group", func(v view) string { return v.GetVolume().GetPolicy().GetGroup() }),
		Labels("label", func(v view) map[string]string { return v.GetVolume().GetSpec().GetLabels() }),
		Pattern("name", func(v view) string { return v.GetVolume().GetSpec().GetName() }),
	}
}

// UnusedVolume reports whether pruning may remove the volume. The volume of a Kubernetes claim is never pruned,
// even while no pod mounts it.
func UnusedVolume(v *controlpb.VolumeView) bool {
	return len(v.GetServices()) == 0 && !v.GetKeptForRollback() && !v.GetVolume().GetRemoved() && kubename.Owner(v.GetVolume().GetSpec().GetLabels()) == ""
}

// driver accepts any value, because tools query for the drivers of plugins.
func driver[T any](of func(T) string) Filter[T] {
	const key = "driver"
	return Filter[T]{Key: key, Match: func(f Values, t T) bool { return f.Match(key, of(t)) }}
}

func dangling[T any](is func(T) bool) Filter[T] {
	const key = "dangling"
	return Filter[T]{
		Key:   key,
		Check: func(f Values) error { return f.Check(key, "true", "false", "1", "0") },
		Match: func(f Values, t T) bool {
			if is(t) {
				return f.Match(key, "true") || f.Match(key, "1")
			}
			return f.Match(key, "false") || f.Match(key, "0")
		},
	}
}

// Nodes returns the filters for a node list.
func Nodes() []Filter[*controlpb.NodeView] {
	text := func(of func(*clusterpb.Node) string) func(*controlpb.NodeView) string {
		return func(v *controlpb.NodeView) string { return of(v.GetNode()) }
	}
	labels := func(of func(*clusterpb.Node) map[string]string) func(*controlpb.NodeView) map[string]string {
		return func(v *controlpb.NodeView) map[string]string { return of(v.GetNode()) }
	}
	return []Filter[*controlpb.NodeView]{
		Prefix("id", text((*clusterpb.Node).GetId)),
		Labels("label", labels(func(n *clusterpb.Node) map[string]string { return n.GetDescription().GetLabels() })),
		// A node is accepted when it joins with its token, so none is pending.
		Word("membership", func(*controlpb.NodeView) string { return "accepted" }, "accepted", "pending"),
		Prefix("name", text(func(n *clusterpb.Node) string { return n.GetDescription().GetHostname() })),
		Labels("node.label", labels(func(n *clusterpb.Node) map[string]string { return n.GetSpec().GetLabels() })),
		Word("role", text(func(n *clusterpb.Node) string { return string(docker.Role(n.GetRole())) }), "manager", "worker"),
	}
}
