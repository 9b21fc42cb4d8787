package docker

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestBuilder builds with BuildKit's protocol (muster build) and the classic one (docker build) on a manager, and runs
// the result on a worker.
//
// Engine API: POST /build, POST /build/prune, POST /build/cancel, POST /session, POST /grpc
func TestBuilder(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 2, 1)
	manager := c.Nodes[0]
	c.Load(pack.Busybox("busybox:latest"), manager)
	root := story.BuildShell{Client: dockerrack.Client(t, manager).With("DOCKER_BUILDKIT=0", "SOCKET="+dockerrack.Socket(manager), "TOKEN=only-in-the-client")}
	onWorker := story.BuildShell{Client: dockerrack.Client(t, c.Nodes[1])}

	t.Run("a rebuilt image runs on another node", func(t *testing.T) {
		const dockerfile = "# syntax=docker/dockerfile:1\nFROM busybox\nWORKDIR /app\nCOPY package*.json ./\nRUN cp package.json built\nEXPOSE 3000\nCMD cat built\n"
		const job = "muster service create -q --name %[1]s --mode replicated-job --constraint node.role==worker app:1 && muster service logs --raw %[1]s"
		root.Expect(t, dockerfile, "echo first >package.json && muster build -q -t app:1 . && "+fmt.Sprintf(job, "a"), "\nfirst\n$")
		root.Expect(t, dockerfile, "echo second >package.json && docker build -t app:1 . && "+fmt.Sprintf(job, "b"),
			`Step 5/6 : EXPOSE 3000\n.*Successfully tagged app:1\n.*\nsecond\n$`)
		onWorker.Expect(t, "", "docker create --privileged app:1", `^[0-9a-f]{64}\n$`)
	})
	t.Run("a step is isolated and its secret is not stored", func(t *testing.T) {
		root.Expect(t, "FROM busybox\nRUN --mount=type=secret,id=TOKEN --mount=type=secret,id=TOKEN,env=T "+
			`echo length ${#T} $(wc -c </run/secrets/TOKEN) && grep Seccomp: /proc/1/status && cat /etc/resolv.conf && ping -c1 host`,
			"muster build --progress plain --secret id=TOKEN --add-host host:host-gateway .", `length 18 18.*Seccomp:\s2.*127.0.0.11.*1 packets received.*DONE \S+\n\s*$`)
		story.ExpectNoFileContains(t, manager.Dir, "only-in-the-client")
		root.Expect(t, "FROM busybox\nRUN --security=insecure true", "muster build --allow security.insecure .", "security.insecure is not allowed.*exit 1")
	})
	t.Run("builds and containers get the client's proxies", func(t *testing.T) { useProxies(t, root) })
	t.Run("errors show the line", func(t *testing.T) {
		root.Expect(t, "FROM busybox\nRUNN true", "muster build .; docker build .", "Dockerfile:2.*parse error on line 2: unknown instruction.*exit 1")
		root.Expect(t, "FROM busybox\nRUN exit 7", "docker build .", "Dockerfile:2.*'/bin/sh -c exit 7' returned a non-zero code: 7\nexit 7")
	})
	t.Run("an interrupted build leaves nothing", func(t *testing.T) { interruptBuilds(t, manager, root) })
	t.Run("a deployer builds within its scope", func(t *testing.T) {
		for _, name := range []string{"shop", "app"} {
			manager.MustMuster("user", "create", name)
			manager.MustMuster("role", "grant", name, "deployer,stack="+name)
		}
		data := manager.MustMuster("context", "export", "shop", "-", "--user", "shop")
		shop := story.BuildShell{Client: root.With("MUSTER_HOST=", "DOCKER_HOST=", "MUSTER_CONTEXT_DATA="+data, "NETNS="+c.Nodes[1].Path())}
		const build, cached = "nsenter --net=$NETNS muster build --progress plain ", "FROM busybox\nRUN --mount=type=cache,target=/c echo files: $(ls /c). && touch /c/f"
		root.Expect(t, cached, "muster build -q -t localhost:5000/app .", `^sha256:\w+\n$`)
		shop.Expect(t, cached, build+"-t shop/web -t localhost:5000/shop/base . && nsenter --net=$NETNS muster image ls", `files: \..*\nshop/web `)
		manager.MustMuster("service", "create", "-q", "--name", "shop_job", "--label", "com.docker.stack.namespace=shop",
			"--mode", "replicated-job", "--constraint", "node.role==worker", "shop/web")
		onWorker.Expect(t, "", "docker create --privileged shop/web", "shop/web.* is from another node.*exit 1")
		shop.Expect(t, "FROM localhost:5000/shop/base", build+"-t localhost:5000/shop/base:2 .", `DONE \S+\n\s*$`)
		root.Expect(t, "FROM localhost:5000/shop/base", "muster build .", "is from user shop; accept it.*failed to resolve source metadata.*exit 1")
		root.Expect(t, "FROM localhost:5000/shop/base", "muster tag localhost:5000/shop/base localhost:5000/shop/base && muster build -q .", `^sha256:\w+\n$`)
		shop.Expect(t, cached, build+"-t shop/web -t app:1 .", `permission denied: image "app".*such as STACK/SERVICE with --tag.*exit 1`)
		shop.Expect(t, cached, "echo 'services: {web: {build: ., image: app}}' >compose.yaml && nsenter --net=$NETNS muster stack deploy --build shop",
			`image "app" needs the role.*"image:" in a compose file.*exit 1`)
		shop.Expect(t, cached, "nsenter --net=$NETNS muster stack deploy --build app", `^Using compose.yaml\nmuster: permission denied: stack "app"[^\n]*\nexit 1`)
		shop.Expect(t, cached, build+"-t shop/web --network host .", "network.host is not allowed.*exit 1")
		shop.Expect(t, "FROM busybox\nRUN true", build+"-t shop/web --ulimit rtprio=99 .", "rtprio or nice needs the role admin.*exit 1")
		shop.Expect(t, "FROM busybox\nADD http://localhost/ /", build+"-t shop/web .", "URL .* needs the role admin.*exit 1")
		shop.Expect(t, "FROM localhost:5000/app", build+"-t shop/web .", "failed to resolve source metadata.*exit 1")
	})
	as := func(role string) story.BuildShell {
		manager.MustMuster("user", "create", "--role", role, "a-"+role)
		data := manager.MustMuster("context", "export", role, "-", "--user", "a-"+role)
		return story.BuildShell{Client: root.With("MUSTER_HOST=", "DOCKER_HOST=", "MUSTER_CONTEXT_DATA="+data, "NETNS="+manager.Path())}
	}
	const remote = "nsenter --net=$NETNS muster "
	t.Run("a denial names the missing role", func(t *testing.T) {
		as("viewer").Expect(t, "FROM busybox", remote+"build -t web .", `permission denied: "write image" needs the role deployer.*exit 1`)
		as("deployer").Expect(t, "", remote+"builder prune -af", `^muster: permission denied: "prune system" needs the role operator.*exit 1`)
	})
	t.Run("an operator prunes all caches", func(t *testing.T) {
		as("operator").Expect(t, "", remote+"builder prune -af && DOCKER_HOST=unix://$SOCKET docker system df", `Total:\s+[1-9].*Build Cache +0 `)
	})
	t.Run("prune", func(t *testing.T) {
		root.Expect(t, "FROM busybox\nRUN echo cached >/f", "muster build -q .", `^sha256:\w+\n$`)
		root.Expect(t, "", "docker builder prune -af && docker system df", `Total reclaimed space: [1-9].*Build Cache +0 `)
	})
}

// useProxies checks that each way to build or to create a container applies the proxies in Docker's config.json.
func useProxies(t *testing.T, root story.BuildShell) {
	t.Helper()
	root.Dir = t.TempDir()
	s := story.BuildShell{Client: root.With("DOCKER_CONFIG="+root.Dir, "BUILDKIT_PROGRESS=plain")}
	s.Expect(t, "", `printf '\357\273\277{"proxies": {"default": {"httpsProxy": "http://proxy.invalid", "noProxy": "lan"}}}' >config.json &&
		echo 'services: {web: {build: {context: ., network: host}, command: [env]}}' >compose.yaml`, "^$")
	for i, build := range []string{"build .", "build --network host .", "compose -p proxied build", "stack deploy --build --detach proxied"} {
		s.Expect(t, fmt.Sprintf("FROM busybox\nRUN echo %d $https_proxy $NO_PROXY", i), "muster "+build+" && echo built", ` http://proxy.invalid lan\n.*built\n$`)
	}
	s.Expect(t, "", "muster stack rm proxied && muster image inspect proxied-web | grep -c proxy.invalid", `\n0\nexit 1`)
	for _, run := range []string{"run --rm busybox env", "start -a $(muster create --rm busybox env)", "compose -p proxied run --rm -T web"} {
		s.Expect(t, "", "muster "+run, `https_proxy=http://proxy.invalid\n`)
	}
}

// interruptBuilds tries several ways of interrupting a build during a RUN step.
func interruptBuilds(t *testing.T, n *nodes.Node, s story.BuildShell) {
	t.Helper()
	const post = "curl -sf --unix-socket $SOCKET -X POST "
	step := func() error { _, err := n.Process("sleep", "4242"); return err }
	s.Expect(t, "FROM busybox\nRUN sleep 4242", "tar cf context.tar Dockerfile", "^$")
	for _, c := range []struct {
		script string
		// interrupt is nil if only the client is killed.
		interrupt func()
	}{
		{"muster build .", nil},
		{"docker build .", nil},
		{post + "-T context.tar 'http://d/build?version=2&buildid=b'", func() { s.Run(t, "sh", "-c", post+"http://d/build/cancel?id=b") }},
		{"docker build .", func() {
			builder, err := n.Process("muster-builder")
			if err != nil || syscall.Kill(builder.PID, syscall.SIGKILL) != nil {
				t.Fatalf("kill the builder: %v", err)
			}
		}},
	} {
		ctx, kill := context.WithCancel(t.Context())
		client := s.Command(ctx, "sh", "-c", c.script)
		if err := client.Start(); err != nil {
			t.Fatal(err)
		}
		nodes.Eventually(t, "the step to start", 30*time.Second, step)
		if c.interrupt == nil {
			c.interrupt = kill
		}
		c.interrupt()
		nodes.Eventually(t, "the step of "+c.script+" to end", 30*time.Second, func() error {
			mounts, err := os.ReadFile("/proc/self/mounts")
			if step() == nil || strings.Contains(string(mounts), filepath.Join(n.RunDir(), "build")) {
				return fs.ErrExist
			}
			return err
		})
		kill()
		_ = client.Wait()
	}
}
