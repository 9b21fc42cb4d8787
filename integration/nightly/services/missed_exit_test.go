package services

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/kubeuser"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/pack"
)

// TestJobsFinishWhileTheDaemonIsStopped ends a job, an init container and a Kubernetes Job during a graceful restart of
// their node's daemon. Each must count as completed, and run only once.
func TestJobsFinishWhileTheDaemonIsStopped(t *testing.T) {
	t.Parallel()
	for runtime, crun := range map[string]bool{"runc": false, "crun": true} {
		t.Run(runtime, func(t *testing.T) {
			finishJobsWhileStopped(t, fleet.Make(nodes.Build(t, nodes.Config{Nodes: 2, Crun: crun, Flags: []string{kubectl.Flag}}), t, 1))
		})
	}
}

// finishJobsWhileStopped gives the Kubernetes containers a variable from a Secret, so that crun uses another state directory.
func finishJobsWhileStopped(t *testing.T, c *fleet.Fleet) {
	t.Helper()
	manager, worker, dir := c.Nodes[0], c.Nodes[1], t.TempDir()
	c.Load(pack.Busybox("busybox:latest"), manager)
	const work = "echo $1 >>/j/runs; until [ -e /j/go ]; do sleep 0.1; done"
	if err := os.WriteFile(filepath.Join(dir, "work"), []byte(work), 0o644); err != nil {
		t.Fatal(err)
	}
	manager.MustMuster("service", "create", "-d", "--name", "job", "--mode", "replicated-job", "--constraint", "node.hostname==node2",
		"--mount", "type=bind,src="+dir+",dst=/j", "busybox:latest", "sh", "/j/work", "job")
	k := &kubeuser.User{Client: kubectl.New(t, manager), T: t, Fleet: c}
	k.Must("create", "secret", "generic", "login", "--from-literal=PASSWORD=secret")
	pod := "nodeName: node2, restartPolicy: Never, volumes: [{name: j, hostPath: {path: " + dir + "}}]"
	const container = `image: "busybox:latest", volumeMounts: [{name: j, mountPath: /j}], envFrom: [{secretRef: {name: login}}], command: [sh, /j/work, %s]`
	k.Apply(fmt.Sprintf(`{apiVersion: batch/v1, kind: Job, metadata: {name: main}, spec: {template: {spec: {%s,
  containers: [{name: main, `+container+`}]}}}}
---
{apiVersion: batch/v1, kind: Job, metadata: {name: init}, spec: {template: {spec: {%s,
  initContainers: [{name: init, `+container+`}], containers: [{name: main, image: "busybox:latest", command: ["true"]}]}}}}`,
		pod, "main", pod, "init"))
	runs := func() []string {
		text, _ := os.ReadFile(filepath.Join(dir, "runs")) // the file is missing before the first run
		return strings.Fields(string(text))
	}
	c.Eventually("three runs to start", fleet.Converge, func() error {
		if started := runs(); len(started) != 3 {
			return fmt.Errorf("the runs are %q", started)
		}
		return nil
	})

	worker.Stop()
	if err := os.WriteFile(filepath.Join(dir, "go"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	c.Eventually("the runs to end", fleet.Converge, func() error {
		if left := c.PIDs("sh /j/work")[worker.Name]; len(left) > 0 {
			return fmt.Errorf("the processes %v still run", left)
		}
		return nil
	})
	worker.Start()

	// A lost exit status ends in a second run, which also completes.
	k.Must("wait", "--for=condition=Complete", "job/main", "job/init", kubeuser.Timeout)
	c.Eventually("the job to complete", fleet.Converge, func() error {
		if states := manager.MustMuster("service", "ps", "--format", "{{.CurrentState}}", "job"); !strings.Contains(states, "Complete") {
			return fmt.Errorf("its tasks are %q", states)
		}
		return nil
	})
	for _, name := range []string{"job", "main", "init"} {
		if n := len(slices.DeleteFunc(runs(), func(run string) bool { return run != name })); n != 1 {
			t.Errorf("%s ran %d times, want once", name, n)
		}
	}
}
