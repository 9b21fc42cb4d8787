// Package enginesocket has the paths at which a host serves Docker's Engine API.
package enginesocket

// Default is the socket of a node with the default run directory.
const Default = "/run/muster/docker.sock"

// IsDockerPath reports whether a clean path is the usual socket of Docker's own daemon.
func IsDockerPath(path string) bool {
	return path == "/var/run/docker.sock" || path == "/run/docker.sock"
}
