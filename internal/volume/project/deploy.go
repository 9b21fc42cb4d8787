package project

import (
	"context"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	systempb "github.com/muster/muster/proto/system/v1"
)

// Deploy connects the translation of compose files to the command that deploys them.
type Deploy struct {
	// Lookup returns the current state of a stack, which need not exist. The translation calls it only if the files
	// have a bind mount or a device, and may call it repeatedly.
	Lookup func(stack string) Deployed
	// FindPaths looks for absolute paths on the nodes. The translation calls it at most once.
	FindPaths func(stack string, paths []string) Hosts
	// Volumes is set by the translation. It is ordered by path.
	Volumes []Volume
	// KeepsHostPaths is set by the translation if only the stack's earlier deploys selected "--bind host".
	KeepsHostPaths bool
}

// Deployed is the part of the cluster's state that keeps the decision for a path stable.
type Deployed struct {
	// Inputs are those of the stack's current revision. They are nil if another tool deployed it.
	Inputs *clusterpb.StackInputs
	// Objects are the stack's members, with the content of its configs.
	Objects *clusterpb.ObjectSet
	// Volumes has the cluster's volumes by name, because volumes outlive their stack.
	Volumes map[string]StoredVolume
	// ReadOnlyUploads is true if the cluster's state format has no writable copies of config trees.
	ReadOnlyUploads bool
}

// Hosts has the nodes' reports on some paths. It has no nodes if the managers cannot query them.
type Hosts struct {
	// Denied is true if the user may not mount host paths.
	Denied bool
	Nodes  []HostPaths
	// UsedBy maps a path to a service that has used it.
	UsedBy map[string]string
}

// HostPaths is the report of one node.
type HostPaths struct {
	Node     *clusterpb.Node
	Reported bool
	Missing  map[string]*systempb.MissingPath
}

// StoredVolume is a volume of the cluster.
type StoredVolume struct {
	// Path is the value of [Label], if the volume has it.
	Path string
	// Used is true if the volume has data or had data, or if a service mounts it.
	Used bool
}

// Content classifies what the client has at a path.
type Content int

const (
	// Nothing is a missing path, or a directory that has at most placeholders such as .gitkeep.
	Nothing Content = iota
	// Data is the state of an application.
	Data
	// Files is any other content, such as configuration or source code.
	Files
)

// Volume is a path of the project that is stored in a volume.
type Volume struct {
	Name, Path string
	// IsFile is true if the volume contains a single file, which has the path's base name.
	IsFile bool
	// Used is as in [StoredVolume].
	Used bool
	// Inferred is true if the files specify a host path, which becomes a volume because no node has it.
	Inferred bool
	// Local is the absolute path on the client, and Content describes it.
	Local   string
	Content Content
	// Directories are the empty subdirectories on the client that no mount creates. They are set only without content.
	Directories []string
	// Excluded are the paths below Local that are stored in other volumes.
	Excluded []string
}

type deployKey struct{}

// WithDeploy returns a context in which the translation of compose files uses d.
func WithDeploy(ctx context.Context, d *Deploy) context.Context {
	return context.WithValue(ctx, deployKey{}, d)
}

// DeployOf returns the argument of [WithDeploy], or nil.
func DeployOf(ctx context.Context) *Deploy {
	d, _ := ctx.Value(deployKey{}).(*Deploy)
	return d
}

// Deployed calls Lookup. If d is nil, nothing is deployed.
func (d *Deploy) Deployed(stack string) Deployed {
	if d == nil {
		return Deployed{}
	}
	return d.Lookup(stack)
}

// Hosts calls FindPaths. If d is nil, there are no nodes.
func (d *Deploy) Hosts(stack string, paths []string) Hosts {
	if d == nil || len(paths) == 0 {
		return Hosts{}
	}
	return d.FindPaths(stack, paths)
}
