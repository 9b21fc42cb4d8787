// Package event defines the rules for events: types, ordering, size limits, attribution and
// filtering.
package event

import (
	"maps"
	"strings"

	eventspb "github.com/muster/muster/proto/events/v1"
)

// The types of objects that events are about.
const (
	// Audit is the type of audit log records. A filter selects these records only if it names this type explicitly.
	Audit   = "audit"
	Cluster = "cluster"
	Config  = "config"
	// Finding is the type of the start and the end of a finding. The name is that of the finding's subject.
	Finding = "finding"
	Image   = "image"
	Network = "network"
	Node    = "node"
	Secret  = "secret"
	Service = "service"
	Stack   = "stack"
	Task    = "task"
	User    = "user"
	Volume  = "volume"
)

// Types lists all types.
func Types() []string {
	return []string{Audit, Cluster, Config, Finding, Image, Network, Node, Secret, Service, Stack, Task, User, Volume}
}

// Actions that several types share, or that clients wait for. As in Docker, the last action of
// services, nodes, secrets and configs is Remove. For tasks, networks and volumes it is Destroy.
const (
	Create  = "create"
	Update  = "update"
	Remove  = "remove"
	Destroy = "destroy"
	// Die reports that a task has ended, for any reason.
	Die = "die"
	// Launch reports that a task's main process has started, but the task is not Running yet. A "start" event follows
	// when the task is Running.
	Launch = "launch"
	// Drop reports how many of a node's events were not recorded.
	Drop = "drop"
	// Diverged reports a manager that halts because its state differs from that of the other
	// managers.
	Diverged = "diverged"
	// Copied reports that a second host tried to use a node's state directory.
	Copied = "copied"
	// Leader reports that a manager has become the leader.
	Leader = "leader"
	// Reboot reports that a node has connected after a reboot of its host.
	Reboot = "reboot"
	// Restart reports that a user restarts a task, or that a node's daemon has restarted without notice.
	Restart = "restart"
)

// Actions that users perform inside a task, reported by the task's node. The names match Docker's where
// Docker has the same event.
const (
	ArchivePath  = "archive-path"
	Attach       = "attach"
	Debug        = "debug"
	Detach       = "detach"
	ExecDetach   = "exec_detach"
	ExecDie      = "exec_die"
	ExecStart    = "exec_start"
	ExtractToDir = "extract-to-dir"
	Kill         = "kill"
	Pause        = "pause"
	PortForward  = "port-forward"
	Top          = "top"
	Unpause      = "unpause"
)

// Reportable reports whether a node may report an action. The reportable actions are distinct from the actions that
// managers derive from task changes. A node therefore cannot forge a manager's event.
func Reportable(action string) bool {
	switch verb, _, _ := strings.Cut(action, ":"); verb {
	case ArchivePath, Attach, Debug, Detach, ExecDetach, ExecDie, ExecStart, ExtractToDir, Kill, Pause, PortForward, Top, Unpause:
		return true
	}
	return false
}

// ExitCode is the attribute of Die that holds the task's exit status, if it has one.
const ExitCode = "exitCode"

// Details returns a new map with the attributes of e and its descriptive fields: name, by, reason,
// image, service.id, service.name, node.id and node.name. An attribute cannot override one of
// these.
func Details(e *eventspb.Event) map[string]string {
	details := make(map[string]string)
	maps.Copy(details, e.GetAttributes())
	details["name"], details["by"], details["reason"], details["image"] = e.GetName(), e.GetBy(), e.GetReason(), e.GetImage()
	details["service.id"], details["service.name"] = e.GetServiceId(), e.GetServiceName()
	details["node.id"], details["node.name"] = e.GetNodeId(), e.GetNodeName()
	maps.DeleteFunc(details, func(_, value string) bool { return value == "" })
	return details
}

// LocalTo reports whether e is about a task or an image of that node.
func LocalTo(e *eventspb.Event, nodeID string) bool {
	return e.GetNodeId() == nodeID && (e.GetType() == Task || e.GetType() == Image)
}
