// Package buildconfig is the contract between the daemon and the muster-builder process that the daemon starts.
package buildconfig

import (
	"path/filepath"
	"time"
)

// Ready is the line that the builder writes to standard output once it accepts connections.
const Ready = "ready\n"

// Config is the builder's configuration. The daemon writes it to the builder's standard input as JSON. The builder
// exits when that input ends, so it never outlives the daemon.
type Config struct {
	// Name distinguishes the builder from the node's other builders.
	Name string
	// Restricted marks the builder of a user who is not an admin. Such a builder has no access to the host.
	Restricted bool
	// StateDir holds the cache's metadata and the build history. RunDir holds sockets and the mounts of RUN steps.
	StateDir, RunDir string
	// Daemon and Containerd are the paths of sockets.
	Daemon, Containerd string
	// Namespace is the containerd namespace of the node's images.
	Namespace string
	// Runc is the runc binary, and RuncRoot is its state directory.
	Runc, RuncRoot string
	// CgroupParent is the cgroup that RUN steps are put under: an absolute path, or the name of a systemd slice.
	CgroupParent string
	// AppArmorProfile confines RUN steps, unless it is empty.
	AppArmorProfile string
	// HostsDir holds registry settings in containerd's hosts.toml format.
	HostsDir string
	// RegistryStall is how long a request to a registry may transfer no data, or 0 for the default.
	RegistryStall time.Duration
	// CacheBytes is the size above which the least recently used cache records are removed.
	CacheBytes int64
	// DiskReserve is the daemon's --disk-reserve in bytes, or 0 for the default.
	DiskReserve int64
}

// HTTPSocket returns the socket on which the builder serves the Engine API's build operations.
func (c Config) HTTPSocket() string { return filepath.Join(c.RunDir, "http.sock") }

// GRPCSocket returns the socket on which the builder serves BuildKit's API and the cache methods of BuildService.
func (c Config) GRPCSocket() string { return filepath.Join(c.RunDir, "grpc.sock") }

// UsageFile returns the file in which a stopped builder leaves a ListBuildCacheResponse. The file is missing while
// the builder runs, and after it was killed.
func (c Config) UsageFile() string { return filepath.Join(c.StateDir, "usage.pb") }
