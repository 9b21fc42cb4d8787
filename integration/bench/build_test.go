package bench

import (
	"errors"
	"io"
	"os"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/muster/muster/integration/dockercli"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
)

// dockerfile adds its base file system from an archive, so that no builder needs a registry.
const dockerfile = `FROM scratch
ADD rootfs.tar /
WORKDIR /app
COPY package*.json ./
RUN mkdir modules && for i in $(seq 500); do seq $i 2000 >modules/$i.js; done
COPY server.js ./
RUN cat modules/* server.js | gzip >bundle.gz
EXPOSE 3000
CMD ["cat", "server.js"]
`

// writeBuildContext returns a new directory with the Dockerfile and its sources.
func writeBuildContext(b *testing.B) string {
	b.Helper()
	image, err := tarball.ImageFromPath(busyboxArchive(b), nil)
	if err != nil {
		b.Fatal(err)
	}
	archive := mutate.Extract(image)
	defer archive.Close()
	rootfs, err := io.ReadAll(archive)
	if err != nil {
		b.Fatal(err)
	}
	dir := b.TempDir()
	writeFiles(b, dir, map[string]string{"Dockerfile": dockerfile, "rootfs.tar": string(rootfs), "package.json": "{}", "server.js": "serve()"})
	return dir
}

// BenchmarkBuild compares "muster build" with "docker build", which runs Buildx against dockerd. It times a build with
// an empty cache and the first run of its image, and then the same build again. Both builders are already running;
// BenchmarkUnusedBuilder measures the start of muster's builder. Finally, it makes the node a manager, and counts the
// audit records and the TCP connections of a build.
func BenchmarkBuild(b *testing.B) {
	buildx := needs.Cached(b, "docker-plugins/bin/docker-buildx")
	h := newHostPair(b)
	docker, dockerd := h.startDockerd(b)
	dockerd.Run(b, "mkdir", "cli-plugins")
	dockerd.Run(b, "ln", "-s", buildx, "cli-plugins/docker-buildx")
	dir := writeBuildContext(b)
	with := func(name string, client dockercli.Client, program string) contender {
		return contender{name, func(measure stopwatch) {
			build := func() { client.Run(b, program, "build", "-t", "app", dir) }
			measure("cold-and-run", func() {
				measure("cold", build)
				if out := client.Run(b, program, "run", "--rm", "app"); out != "serve()" {
					b.Fatalf("the image of %s prints %q", name, out)
				}
			})
			measure("cached", build)
			client.Run(b, program, "image", "rm", "app")
			client.Run(b, program, "builder", "prune", "--all", "--force")
		}}
	}
	// With DOCKER_BUILDKIT=1, docker fails instead of using the classic builder if Buildx does not work.
	compare(b, 11, with("docker", dockerd.With("DOCKER_BUILDKIT=1"), docker), with("muster", h.client, h.muster()))

	h.node.MustMuster("swarm", "init")
	build := func() { h.client.Run(b, h.muster(), "build", "-t", "app", dir) }
	build()
	records, connections := h.node.Audited(build)
	b.ReportMetric(float64(len(records)), "audit-records")
	b.ReportMetric(float64(connections), "connections")
}

// BenchmarkUnusedBuilder times the first build, which includes the start of muster's builder. It also measures the
// builder's memory before and after that build.
func BenchmarkUnusedBuilder(b *testing.B) {
	h := newHostPair(b)
	dir := writeBuildContext(b)
	b.ReportMetric(memoryOf(b, h.node, "muster-builder"), "unused-MB")
	b.ReportMetric(timed(func() { h.client.Run(b, h.muster(), "build", "-t", "app", dir) }).Seconds(), "first-s")
	b.ReportMetric(memoryOf(b, h.node, "muster-builder"), "used-MB")
}

// memoryOf returns the resident memory in MB of the named process on the host, or 0 if there is no such process.
func memoryOf(b *testing.B, host *nodes.Node, name string) float64 {
	b.Helper()
	p, err := host.Process(name)
	if errors.Is(err, os.ErrNotExist) {
		return 0
	}
	if err != nil {
		b.Fatal(err)
	}
	return rss(b, p.PID)
}
