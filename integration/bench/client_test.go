package bench

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/muster/muster/integration/dockercli"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes/fleet"
)

// clientRounds is high, because a round takes only milliseconds.
const clientRounds = 41

// BenchmarkServiceList compares "muster service ls" with Docker 29's "docker service ls" on the same daemon. The cluster
// does not change, so the Engine API serves Docker's requests from its cache.
func BenchmarkServiceList(b *testing.B) {
	for _, services := range []int{10, 1000} {
		b.Run(fmt.Sprint("services=", services), func(b *testing.B) {
			docker, manager := needs.Cached(b, "docker29/bin/docker"), fleet.Start(b, 1, 1).Nodes[0]
			socket := filepath.Join(manager.RunDir(), "docker.sock")
			createPending(b, socketClient(b, socket), services)
			shell := dockercli.WithPath(b, socket).With("MUSTER_HOST=unix://" + manager.Socket())
			compare(b, clientRounds,
				commandLine(b, shell, "docker", docker, "service", "ls"),
				commandLine(b, shell, "muster", filepath.Join(binDir(), "muster"), "service", "ls"))
		})
	}
}

func commandLine(b *testing.B, shell dockercli.Client, name, program string, args ...string) contender {
	b.Helper()
	return contender{name, func(measure stopwatch) { measure("run", func() { shell.Run(b, program, args...) }) }}
}
