package containerd_test

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

// sibling returns another container of the same pod.
func sibling(of *clusterpb.Task, name, script string) *clusterpb.Task {
	t := proto.CloneOf(of)
	t.Id, pod.Main(t.GetSpec()).Args = pod.ContainerID(of.GetId(), name), []string{script}
	return t
}

func TestSandboxOutlivesContainers(t *testing.T) {
	n := startNode(t)
	n.busybox(t, box)
	for _, tt := range []struct {
		kubernetes, processes bool
		want                  string
	}{
		{false, false, "sh\n"},
		{true, false, "sh kept queue\n"},
		{true, true, "pause kept queue\n"},
	} {
		first := task(box, "sleep 1000 & touch /dev/shm/kept /dev/mqueue/queue", func(s *clusterpb.TaskSpec) {
			pod.Main(s).Expand, pod.Main(s).User, s.ShareProcesses = tt.kubernetes, "web", tt.processes
		})
		n.output(t, first) // the log ends only once the background process has been killed
		n.open(t)
		got := n.output(t, sibling(first, "next", "echo `cat /proc/1/comm; ls /dev/shm; ls /dev/mqueue`"))
		if got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}

func TestPauseContainer(t *testing.T) {
	n := startNode(t)
	n.busybox(t, box)
	first := task(box, "exec sleep 1000", func(s *clusterpb.TaskSpec) { s.ShareProcesses = true })
	n.run(t, first)
	if err := n.Kill(t.Context(), first.GetId()+".sandbox.pause"); err != nil {
		t.Fatal(err)
	}
	n.wait(t, first.GetId()+".sandbox.pause")
	// The loop ends once the new pause process has reaped the orphan.
	next := sibling(first, "next", "orphan=`sleep 0.1 & echo $!`; while test -e /proc/$orphan; do sleep 0.1; done; cat /proc/1/comm")
	if got := n.output(t, next); got != "pause\n" {
		t.Errorf("got %q", got)
	}
	for _, c := range []*clusterpb.Task{next, first} {
		if err := n.Release(t.Context(), c.GetId()); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, "the shims of the released pod to exit", func() bool { return len(processes(n.dir)) == 0 })
}

func TestTerminationMessage(t *testing.T) {
	n := startNode(t)
	n.busybox(t, box)
	var lastLines []byte
	for i := 21; i <= 100; i++ {
		lastLines = fmt.Appendln(lastLines, i)
	}
	for _, tt := range []struct {
		script   string
		fallBack bool
		want     string
	}{
		{`printf 'do\377ne' > /new/why`, false, "done"},
		{"printf %5000s end > /new/why", false, strings.Repeat(" ", 4093) + "end"},
		{"echo log; exit 1", false, ""},
		{"echo log", true, ""},
		{"echo log; echo file > /new/why; exit 1", true, "file\n"},
		{"seq 100; exit 1", true, string(lastLines)},
		{"printf %5000s end; exit 1", true, strings.Repeat(" ", 2045) + "end"},
	} {
		one := task(box, tt.script, func(s *clusterpb.TaskSpec) {
			c := pod.Main(s)
			c.User, c.ReadOnly, c.TerminationLog = "web", true, &clusterpb.TerminationLog{Path: "/new/why", FallBackToLogs: tt.fallBack}
		})
		n.output(t, one)
		if got := n.wait(t, one.GetId()).Message; got != tt.want {
			t.Errorf("%s: the message is %q, want %q", tt.script, got, tt.want)
		}
	}
}

func TestTerminationLogInsideReadOnlyHostPath(t *testing.T) {
	n := startNode(t)
	n.busybox(t, box)
	one := task(box, "echo started", func(s *clusterpb.TaskSpec) {
		c := pod.Main(s)
		c.TerminationLog = &clusterpb.TerminationLog{Path: "/host/why"}
		c.Mounts = []*clusterpb.Mount{{Target: "/host", ReadOnly: true, Source: &clusterpb.Mount_Bind{Bind: &clusterpb.BindMount{Source: t.TempDir()}}}}
	})
	if got := n.output(t, one); got != "started\n" {
		t.Errorf("got %q", got)
	}
}
