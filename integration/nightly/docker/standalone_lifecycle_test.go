package docker

import (
	"errors"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestStandaloneLifecycle: containers have Docker's exit statuses, are not disturbed by swarm init, swarm leave or a
// restart of the daemon, and follow their restart policies after a reboot.
func TestStandaloneLifecycle(t *testing.T) {
	t.Parallel()
	rack := nodes.Build(t, nodes.Config{Nodes: 1})
	node := rack.Nodes[0]
	client := dockerrack.Client(t, node).With("TESTDATA=" + dockerrack.Testdata(""))
	rack.Start()
	fleet.Of(rack, t).Load(pack.Busybox("busybox:latest"))
	if p, err := node.Process("muster", "logger"); err == nil {
		t.Errorf("an idle daemon runs a logger: %v", p)
	}
	step := func(name, script string) {
		t.Helper()
		t.Run(name, func(t *testing.T) {
			dockerrack.RunScript(t, client, `
				state() { docker inspect -f '{{.State.Status}} {{.State.ExitCode}}' "$1"; }
				status() { "$@" >/dev/null 2>&1 && echo 0 || echo $?; }`+script)
		})
	}
	step("exit statuses", `
		prints 3 status docker run --rm busybox sh -c 'exit 3'
		prints 126 status docker run --rm busybox /etc
		prints 127 status docker run --rm busybox missing
		prints '' docker ps -aq`)
	step("start", `
		docker run -d --name up --init --restart unless-stopped -v data:/data busybox sh -c 'echo run | tee -a /runs /data/runs; sleep 999'
		docker run -d --name down --init --restart unless-stopped busybox sleep 999
		docker run -d --name job --init busybox sleep 999
		docker stop down
		eventually prints run docker logs up
		docker exec up touch /dev/shm/shared
		prints shared docker run --rm --ipc container:up --pid container:up --network container:up busybox ls /dev/shm`)
	step("init and leave", `
		muster swarm init
		muster service create -q --name svc --stop-grace-period 0s busybox sleep 999
		muster swarm leave --force
		prints 'exited 143' state down
		prints run,run docker exec up cat /runs /data/runs`)

	job, err := strconv.Atoi(strings.TrimSpace(dockerrack.RunScript(t, client, `docker inspect -f '{{.State.Pid}}' job`)))
	if err != nil {
		t.Fatal(err)
	}
	node.Stop()
	if err := syscall.Kill(job, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	nodes.Eventually(t, "the shim reaps the job", time.Minute, func() error {
		if syscall.Kill(job, 0) == nil {
			return errors.New("the process exists")
		}
		return nil
	})
	node.Start()
	step("daemon restart", `
		prints 137 docker wait job
		prints run docker logs up`)

	node.Kill()
	node.Start()
	step("reboot", `
		eventually prints run,run docker logs up
		prints run,run,run,run docker exec up cat /runs /data/runs
		prints 'exited 143' state down
		docker rm -f up down job`)
}
