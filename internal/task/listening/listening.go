// Package listening interprets what a node reports about the TCP listeners of a task.
package listening

import (
	"slices"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/port"
)

// Silent returns the task's silent ports if it listens on none of the ports that get connections, and nil otherwise.
// One silent port of several proves nothing: it may belong to a debugger, or to the leader among the replicas.
func Silent(t *clusterpb.Task) []uint32 {
	c := pod.MainStatus(t.GetStatus())
	for _, p := range c.GetListenedPorts() {
		if !slices.Contains(c.GetSilentPorts(), p) {
			return nil
		}
	}
	return c.GetSilentPorts()
}

// Stopped reports whether a task has listened, and has closed all of those ports since.
func Stopped(t *clusterpb.Task) bool {
	return len(pod.MainStatus(t.GetStatus()).GetListenedPorts()) > 0 && len(Silent(t)) > 0
}

// Format formats TCP ports as "80/tcp, 443/tcp".
func Format(ports []uint32) string {
	names := make([]string, len(ports))
	for i, p := range ports {
		names[i] = port.TCP(p).String()
	}
	return strings.Join(names, ", ")
}

// Elsewhere returns a suffix that names the listeners of a task with silent ports, such as "; it listens on 3000/tcp", or "".
func Elsewhere(t *clusterpb.Task) string {
	places := slices.Clone(pod.MainStatus(t.GetStatus()).GetLoopbackListeners())
	if len(places) > 0 {
		places[len(places)-1] += ", which only the task itself can reach"
	}
	if open := Open(t); len(open) > 0 {
		places = slices.Insert(places, 0, Format(open))
	}
	if len(places) == 0 {
		return ""
	}
	return "; it listens on " + strings.Join(places, " and ")
}
