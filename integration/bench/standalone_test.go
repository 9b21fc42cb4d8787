package bench

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/dockercli"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/releases"
)

// BenchmarkRun times "run --rm busybox true" on muster and on Debian's docker and dockerd. The contender
// "docker-cli" is Debian's docker with muster's daemon.
func BenchmarkRun(b *testing.B) {
	h := newHostPair(b)
	docker, dockerd := h.startDockerd(b)
	with := func(name string, c dockercli.Client, program string) contender {
		return contender{name, func(measure stopwatch) {
			measure("run", func() { c.Run(b, program, "run", "--rm", "busybox", "true") })
		}}
	}
	compare(b, 21, with("dockerd", dockerd, docker), with("muster", h.client, h.muster()), with("docker-cli", h.client, docker))
}

// BenchmarkCompose times "up -d" and "down" of 20 services on muster and on Docker Compose with Debian's
// dockerd. The contender "docker-compose" is Docker Compose with muster's daemon.
func BenchmarkCompose(b *testing.B) {
	const services = 20
	compose := needs.Cached(b, "docker-plugins/bin/docker-compose")
	h := newHostPair(b)
	_, dockerd := h.startDockerd(b)
	var file strings.Builder
	file.WriteString("name: bench\nservices:\n")
	for i := range services {
		// Without the trap, "down" would measure the stop timeout.
		fmt.Fprintf(&file, "  s%d: {image: busybox, command: [sh, -c, 'trap exit TERM; sleep 1d & wait']}\n", i)
	}
	writeFiles(b, h.client.Dir, map[string]string{"compose.yaml": file.String()})
	with := func(name string, c dockercli.Client, program string, prefix ...string) contender {
		run := func(args ...string) string { return c.Run(b, program, slices.Concat(prefix, args)...) }
		return contender{name, func(measure stopwatch) {
			measure("up", func() { run("up", "-d") })
			if running := strings.Fields(run("ps", "-q")); len(running) != services {
				b.Fatalf("%s runs %d containers, want %d", name, len(running), services)
			}
			measure("down", func() { run("down") })
		}}
	}
	compare(b, rounds, with("dockerd", dockerd, compose), with("muster", h.client, h.muster(), "compose"), with("docker-compose", h.client, compose))
}

// BenchmarkClientStart times commands that need no daemon. The baseline is the last release that had no
// helper programs.
func BenchmarkClientStart(b *testing.B) {
	c := dockercli.WithPath(b, filepath.Join(b.TempDir(), "unused.sock"))
	with := func(name, program string) contender {
		return contender{name, func(measure stopwatch) {
			measure("version", func() { c.Run(b, program, "--version") })
			measure("help", func() { c.Run(b, program, "--help") })
		}}
	}
	current := filepath.Join(needs.Runtime(b, "muster"), "muster")
	compare(b, 101, with("release", releases.Binary(b, "08fe4ff7")), with("muster", current))
}
