package bench

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
)

// dockerfile adds its base file system from an archive. With a base image in FROM, the comparison would be
// unfair: muster would use the node's unpacked image, while stock BuildKit would have to pull the image.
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

func buildctlArgs(dir string) []string {
	return []string{"build", "--frontend", "dockerfile.v0", "--local", "context=" + dir, "--local", "dockerfile=" + dir, "--output", "type=image,name=app"}
}

// BenchmarkBuild compares muster with buildctl and buildkitd. It times a build with an empty cache, and then the same
// build again. Both builders are already running; BenchmarkUnusedBuilder measures the start of muster's builder. Two
// more contenders separate the client's time from the builder's. "buildx" runs Docker's client against the stock
// buildkitd, to show the client's share. "builder" runs buildctl against muster's builder, to show the builder's share.
func BenchmarkBuild(b *testing.B) {
	buildx := needs.Cached(b, "docker-plugins/bin/docker-buildx")
	h := newHostPair(b)
	buildctl, buildkitd := h.startBuildkitd(b)
	buildkitd.Run(b, buildx, "create", "--name", "stock", "--driver", "remote") // reads BUILDKIT_HOST
	dir := writeBuildContext(b)
	with := func(name string, build, reset func()) contender {
		return contender{name, func(measure stopwatch) {
			measure("cold", build)
			measure("cached", build)
			reset()
		}}
	}
	prune := func() { buildkitd.Run(b, buildctl, "prune", "--all") }
	clean := func() {
		h.client.Run(b, h.muster(), "image", "rm", "app")
		h.client.Run(b, h.muster(), "builder", "prune", "--all", "--force")
	}
	direct := h.client.With("BUILDKIT_HOST=unix://" + h.exposeBuilder(b))
	compare(b, 7,
		with("buildkit", func() { buildkitd.Run(b, buildctl, buildctlArgs(dir)...) }, prune),
		with("buildx", func() {
			buildkitd.Run(b, buildx, "build", "--builder", "stock", "--output", "type=image,name=app", dir)
		}, prune),
		with("muster", func() { h.client.Run(b, h.muster(), "build", "-t", "app", dir) }, clean),
		with("builder", func() { direct.Run(b, buildctl, buildctlArgs(dir)...) }, clean))
}

// exposeBuilder returns a socket on which muster's builder is reachable without the Engine API's upgrade request.
func (h hostPair) exposeBuilder(b *testing.B) string {
	b.Helper()
	socket := filepath.Join(h.node.RunDir(), "buildctl.sock")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = listener.Close() })
	relay := func(client net.Conn) { // ignores errors, because buildctl reports any failure
		defer client.Close()
		engine, err := net.Dial("unix", filepath.Join(h.node.RunDir(), "docker.sock"))
		if err != nil {
			return
		}
		_, _ = io.WriteString(engine, "POST /grpc HTTP/1.1\r\nHost: docker\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n")
		responses := bufio.NewReader(engine)
		for line := "status"; len(line) > len("\r\n"); {
			line, _ = responses.ReadString('\n')
		}
		go func() {
			_, _ = io.Copy(engine, client)
			_ = engine.Close()
		}()
		_, _ = io.Copy(client, responses)
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go relay(client)
		}
	}()
	return socket
}

// BenchmarkUnusedBuilder measures each builder's memory before its first build and after it. It also times the first
// build, which includes the start of muster's builder. Finally, it measures how long muster's builder keeps running
// after that build.
func BenchmarkUnusedBuilder(b *testing.B) {
	h := newHostPair(b)
	buildctl, buildkitd := h.startBuildkitd(b)
	dir := writeBuildContext(b)
	reportMemory := func(stage string) {
		b.ReportMetric(memoryOf(b, h.node, "muster-builder"), stage+"-muster-MB")
		b.ReportMetric(memoryOf(b, h.peer, "buildkitd"), stage+"-buildkit-MB")
	}
	reportMemory("unused")
	b.ReportMetric(timed(func() { buildkitd.Run(b, buildctl, buildctlArgs(dir)...) }).Seconds(), "first-buildkit-s")
	b.ReportMetric(timed(func() { h.client.Run(b, h.muster(), "build", "-t", "app", dir) }).Seconds(), "first-muster-s")
	reportMemory("used")
	b.ReportMetric(timed(func() {
		nodes.Eventually(b, "the builder to exit", 3*time.Minute, func() error {
			if p, err := h.node.Process("muster-builder"); err == nil {
				return fmt.Errorf("process %d is running", p.PID)
			}
			return nil
		})
	}).Seconds(), "exit-s")
	reportMemory("idle")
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
