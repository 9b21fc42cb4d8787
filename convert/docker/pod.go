package docker

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// Container is an init container or sidecar. Role is "init" or "sidecar".
type Container struct {
	Name string
	Role string
	ContainerSpec
	Resources *ResourceRequirements
}

func containers(t *clusterpb.TaskSpec, images []*clusterpb.ResolvedImage, files []*clusterpb.ResolvedFile) (out []Container) {
	for i := 1; i < len(t.GetContainers()); i++ {
		c := pod.At(t, i)
		// Omit the pod-wide settings, because they are shown with the main container.
		own := containerSpec(&clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{c}}, images, files)
		own.DrainTimeout = nil
		out = append(out, Container{
			Name: c.GetName(), Role: word[string](c.GetRole(), "ROLE_"), ContainerSpec: own,
			Resources: requirements(c.GetLimits(), c.GetReservations()),
		})
	}
	return out
}

// Pod describes the containers of one task, in start order.
type Pod struct {
	TaskID     string
	Name       string
	NodeID     string
	Containers []ContainerState
}

// ContainerState is the last observed state of a container.
type ContainerState struct {
	Name string
	// State is waiting, starting, running, restarting, exited or stopped. In a task that has ended it
	// may also be "not started", or "unknown" if the node was lost.
	State string
	// Ready is true if the container is running and passes its readiness check, if it has one.
	Ready           bool
	Health          string     `json:",omitempty"`
	ReadinessOutput string     `json:",omitempty"`
	PID             uint32     `json:",omitempty"`
	ExitCode        *int32     `json:",omitempty"`
	OOMKilled       bool       `json:",omitempty"`
	Error           string     `json:",omitempty"`
	StartedAt       *time.Time `json:",omitempty"`
	FinishedAt      *time.Time `json:",omitempty"`
	// RestartCount is the number of restarts in place. LastError is the cause of the latest one.
	RestartCount uint32 `json:",omitempty"`
	LastError    string `json:",omitempty"`
}

// PodsOf returns a Pod for each task that should be running and for the newest task of each slot,
// ordered by slot.
func PodsOf(tasks []*clusterpb.Task) (out []Pod) {
	tasks = slices.SortedFunc(slices.Values(tasks), func(a, b *clusterpb.Task) int {
		return cmp.Or(cmp.Compare(a.GetSlot(), b.GetSlot()), lifecycle.NewestFirst(a, b))
	})
	for i, t := range tasks {
		if i == 0 || tasks[i-1].GetSlot() != t.GetSlot() || lifecycle.Wanted(t) {
			out = append(out, PodOf(t))
		}
	}
	return out
}

// PodOf returns the state of each container of t.
func PodOf(t *clusterpb.Task) Pod {
	out := Pod{TaskID: t.GetId(), Name: pod.ShortName(t), NodeID: t.GetNodeId()}
	for _, i := range pod.StartOrder(t.GetSpec()) {
		out.Containers = append(out.Containers, containerState(t, i))
	}
	return out
}

func containerState(t *clusterpb.Task, i int) ContainerState {
	c, s := pod.At(t.GetSpec(), i), pod.StatusAt(t.GetStatus(), i)
	out := ContainerState{
		Name: pod.ContainerName(c), State: cmp.Or(word[string](s.GetState(), "STATE_"), "waiting"),
		Health: word[string](pod.Health(t.GetStatus(), i).GetState(), "STATE_"),
		PID:    s.GetPid(), OOMKilled: s.GetOomKilled(), Error: s.GetErr(), StartedAt: at(s.GetStartedAt()), FinishedAt: at(s.GetFinishedAt()),
		RestartCount: s.GetRestarts(), LastError: s.GetLastExit().GetErr(),
	}
	if log := s.GetReadiness().GetLog(); len(log) > 0 {
		out.ReadinessOutput = log[len(log)-1].GetOutput()
	}
	switch {
	case pod.Ended(s):
		out.ExitCode = new(s.GetExitCode())
	case pod.AwaitsRestart(s) && !lifecycle.Ended(t.GetStatus().GetState()):
		out.State, out.ExitCode, out.OOMKilled = "restarting", new(s.GetLastExit().GetExitCode()), s.GetLastExit().GetOomKilled()
	case !lifecycle.Ended(t.GetStatus().GetState()):
		out.Ready = s.GetState() == pod.Running && pod.Ready(c, s)
	case s.GetState() == pod.Waiting && s.GetLastExit() == nil:
		out.State = "not started"
	default:
		out.State = "unknown"
	}
	return out
}

// Summary formats the pod as one line: "migrate: exited (0), proxy: running, main: not ready".
func (p Pod) Summary() string {
	parts := make([]string, len(p.Containers))
	for i, c := range p.Containers {
		state := c.State
		if c.ExitCode != nil {
			state = fmt.Sprintf("%s (%d)", state, *c.ExitCode)
		} else if state == "running" && !c.Ready {
			state = "not ready"
		}
		parts[i] = c.Name + ": " + state
	}
	return strings.Join(parts, ", ")
}
