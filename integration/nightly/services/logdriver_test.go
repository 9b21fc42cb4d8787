package services

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestLogDrivers reads the logs that drivers ship, and checks shipping while the receiver, the
// daemon and finally the service go away.
func TestLogDrivers(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 2, 1)
	first, worker := c.Nodes[0], c.Nodes[1]
	c.Load(pack.Busybox("busybox:latest"))
	create := func(name, flags, script string) {
		args := strings.Fields("service create -q --constraint node.hostname==" + worker.Name + " --name " + name + " " + flags)
		first.MustMuster(append(args, "busybox:latest", "sh", "-c", script)...)
	}
	await := func(want string, read func() string) {
		c.Eventually(want, fleet.Converge, func() error {
			if got := read(); !strings.Contains(got, want) {
				return fmt.Errorf("got %q", got)
			}
			return nil
		})
	}
	create("count", "--log-driver syslog --log-opt syslog-address=tcp://"+syslogAddr+" --log-opt tag={{.Service.Name}}",
		`trap "echo bye; exit" TERM; i=0; while :; do i=$((i+1)); echo line $i; sleep 0.05; done`)
	create("job", "--mode replicated-job --log-driver json-file --log-opt env=SLOT --env SLOT={{.Task.Slot}}", "seq 5000; printf end")

	t.Log("logs works with every driver")
	for command, want := range map[string]string{
		"logs --follow --grep 00$ --tail 2 job.1":     "4900\n5000\n",
		"logs --follow --previous --grep ^e job":      "end",
		"logs --follow --details --grep ^7$ job:main": "SLOT=1 7\n",
	} {
		c.Eventually(command, fleet.Converge, func() error {
			if got := first.MustMuster(strings.Fields(command)...); got != want {
				return fmt.Errorf("got %q, want %q", got, want)
			}
			return nil
		})
	}
	await(`{"log":"5000\n","stream":"stdout","attrs":{"SLOT":"1"},"time":"`, func() string {
		paths, _ := filepath.Glob(filepath.Join(worker.StateDir(), "logs/*/*-json.log"))
		content, _ := os.ReadFile(strings.Join(paths, ""))
		return string(content)
	})

	t.Log("without a receiver the task keeps running, and the node reports a warning")
	await("line 20\n", func() string { return first.MustMuster("logs", "count") })
	await("log drivers: service count: syslog at tcp://"+syslogAddr+": connect: connection refused", func() string {
		return first.MustMuster("node", "inspect", "--pretty", worker.Name)
	})

	t.Log("no line is lost across the outage and a daemon crash")
	log := &numberedLog{t: t, lines: receiveSyslog(t, worker, " "+worker.Name+" count - count - ")}
	log.await(20)
	worker.KillDaemon()
	worker.Start()
	c.AwaitReady(2)
	log.await(strings.Count(first.MustMuster("logs", "count"), "\n"))

	t.Log("the last line of a removed service is delivered, and then its files are deleted")
	first.MustMuster("service", "rm", "count", "job")
	var last string
	await("bye", func() string {
		for len(log.lines) > 0 {
			last = <-log.lines
		}
		return last
	})
	await("[]", func() string { return fmt.Sprint(filepath.Glob(filepath.Join(worker.StateDir(), "logs/*"))) })
}

const syslogAddr = "127.0.0.1:5514"

// receiveSyslog returns the text after the header in each message. It drops duplicates, because a
// killed daemon may resend a batch.
func receiveSyslog(t *testing.T, on *nodes.Node, header string) <-chan string {
	t.Helper()
	l, err := on.Listen(t.Context(), syslogAddr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	lines := make(chan string, 10_000)
	go func() {
		seen := make(map[string]bool)
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			r := bufio.NewReader(conn)
			for message, err := r.ReadString('\n'); err == nil; message, err = r.ReadString('\n') {
				if _, text, _ := strings.Cut(strings.TrimSpace(message), header); !seen[text] {
					seen[text] = true
					lines <- text
				}
			}
			_ = conn.Close()
		}
	}()
	return lines
}
