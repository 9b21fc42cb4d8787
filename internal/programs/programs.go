// Package programs lists the programs of an installation, with their build flags and locations. tools/build compiles
// them, and the client packs them for servers. A test in integration/rules compares the Makefile and tools/release/pack
// with this list.
package programs

import "path/filepath"

// GoFlags is the value of GOFLAGS for every build.
const GoFlags = "-buildvcs=false -trimpath -gcflags=all=-dwarf=false"

// BuildCommand builds the client and the servers' programs in a clone.
const BuildCommand = "go run ./tools/build"

const (
	// Muster is the client and the daemon. It is installed in bin, and the other programs in lib/muster.
	Muster = "muster"
	// Runc is the only program that needs a C compiler, so [All] omits it.
	Runc = "runc"
	// VersionFile is the file in a [ServerDir] that contains muster's version.
	VersionFile = "version"
)

// Program is a program that Go builds without cgo.
type Program struct {
	Name string
	// Module is the directory of the module in the repository, and Package is the argument of "go build" there.
	Module, Package string
	Tags            string
	// VersionVariable is the variable that the linker sets to a version, if any. That is the version of the module
	// VersionOf, or muster's own if VersionOf is empty.
	VersionVariable, VersionOf string
	// Client reports whether the client needs the program. Servers need all programs.
	Client bool
}

// All returns the programs.
func All() []Program {
	const (
		compose        = "github.com/docker/compose/v5"
		composeVersion = compose + "/internal.Version"
		containerdTags = "no_rdt urfave_cli_no_docs static_build"
		shim           = "containerd-shim-runc-v2"
	)
	return []Program{
		{Name: Muster, Module: ".", Package: "./cmd/muster", VersionVariable: "main.version", Client: true},
		{Name: "muster-container", Module: "cmd/helpers", Package: "./muster-container", VersionVariable: composeVersion, VersionOf: compose, Client: true},
		{Name: "muster-compose", Module: "cmd/helpers", Package: "./muster-compose", VersionVariable: composeVersion, VersionOf: compose, Client: true},
		{Name: "muster-kube", Module: "gateway/kube", Package: "./muster-kube", Client: true},
		{Name: "muster-builder", Module: "cmd/helpers", Package: "./muster-builder", VersionVariable: composeVersion, VersionOf: compose},
		{Name: "muster-init", Module: ".", Package: "./cmd/muster-init"},
		{Name: "containerd", Module: "cmd/runtime", Package: "./containerd", Tags: containerdTags},
		{Name: shim, Module: "cmd/runtime", Package: "github.com/containerd/containerd/v2/cmd/" + shim, Tags: containerdTags + " no_grpc"},
		{Name: "restic", Module: "tools/restic", Package: "github.com/restic/restic/cmd/restic", Tags: "disable_grpc_modules"},
	}
}

// LinkerFlags returns the value of -ldflags. version is the value of the program's VersionVariable.
func (p Program) LinkerFlags(version string) string {
	if p.VersionVariable == "" {
		return "-s -w"
	}
	return "-s -w -X " + p.VersionVariable + "=" + version
}

// Lib returns the names of a node's programs in lib/muster.
func Lib() []string {
	names := []string{Runc}
	for _, p := range All() {
		if p.Name != Muster {
			names = append(names, p.Name)
		}
	}
	return names
}

// Arches returns the architectures of servers.
func Arches() []string { return []string{"amd64", "arm64"} }

// ServerDir returns the directory below a client's prefix that contains all programs for servers of one architecture.
func ServerDir(arch string) string { return filepath.Join("lib", "muster", "linux-"+arch) }
