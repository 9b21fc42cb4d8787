// Package hostpath decides what becomes of a bind source that is not relative to the project. See ../../DESIGN.md.
package hostpath

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/muster/muster/internal/host/enginesocket"
	"github.com/muster/muster/internal/task/stackplan"
	"github.com/muster/muster/internal/volume/hostdata"
	"github.com/muster/muster/internal/volume/project"
	"github.com/muster/muster/proto/constraint"
)

// Action is the treatment of a source.
type Action int

const (
	// Keep mounts the path from the task's node.
	Keep Action = iota
	// Convert treats the path like a relative one: it becomes a volume or an upload.
	Convert
	// Omit removes the mounts.
	Omit
	// Reject fails the deploy.
	Reject
)

// Mount is one use of a source.
type Mount struct {
	Service          string
	ReadOnly, Global bool
	// Idle is true if the deploy starts no task of the service: it has no replicas, or is a job with a schedule.
	Idle        bool
	Constraints []constraint.Constraint
}

// Source is a bind source, with the facts that the files and the stack's state have about it.
type Source struct {
	// Host is the clean path on the nodes, and Name is the path as the user writes it.
	Host, Name string
	Mounts     []Mount
	// OfClient is true if Host depends on the client's home directory or checkout.
	OfClient bool
	// Chosen is set if the files select Keep or Convert. MustExist is true for "create_host_path: false".
	Chosen    *Action
	MustExist bool
	// KeptBy is the setting that selects Keep, unless it is a list of x-muster.
	KeptBy string
	// IsBound is true if the stack mounts Host. Replaces describes other content that it mounts at one of the targets.
	IsBound  bool
	Replaces string
	// Moved is the host path that the stack mounts for the same path of another client.
	Moved string
	// IsReplacedSocket is true if Host is Docker's socket, and the stack mounts muster's socket in its place.
	IsReplacedSocket bool
	// IsStored is true if the stack has a volume or an upload for the path.
	IsStored bool
	// Substitute is the stack's current treatment of a missing read-only path: Convert or Omit. Otherwise it is Keep.
	Substitute Action
}

// Decision is the result for a source.
type Decision struct {
	Action Action
	// Host replaces the source's path on the nodes, if it is set.
	Host string
	// Inferred is true if this deploy converts the path because no node has it.
	Inferred bool
	// Message is the error for Reject. Otherwise it is a warning, or empty.
	Message string
}

// Decide returns the decision for each source.
func Decide(sources []*Source, hosts project.Hosts) []Decision {
	decisions := make([]Decision, len(sources))
	for i, s := range sources {
		decisions[i] = query{s, hosts, isOptional(s, sources), isIdle(s, sources)}.decide()
	}
	// A volume would separate the path from a host path that the application expects in the same tree.
	for i, s := range sources {
		for j, other := range sources {
			isReplaced := decisions[i].Action != Keep && s.Chosen == nil && !s.IsStored
			sharesTree := decisions[j].Action == Keep && isDataDir(other.Host) && overlaps(s.Host, other.Host)
			switch {
			case !isReplaced || !sharesTree:
			case other.isWritten() && decisions[j].Host == "":
				decisions[i] = s.warn(Keep, "is missing, but stays a host path, because a task may create it through %s", other.Name)
			case decisions[i].Action == Convert:
				decisions[i] = s.reject("exists on no node, but shares a directory tree with the host path %s: create it on the node", other.Name)
			}
		}
	}
	return decisions
}

// isIdle reports whether the deploy starts no task that mounts a source, or a path above or below it.
func isIdle(s *Source, all []*Source) bool {
	return !slices.ContainsFunc(all, func(other *Source) bool {
		return overlaps(s.Host, other.Host) && slices.ContainsFunc(other.Mounts, func(m Mount) bool { return !m.Idle })
	})
}

type query struct {
	*Source
	hosts          project.Hosts
	optional, idle bool
}

// decide lets the user's choice and the stack's state take precedence over the nodes' files, which come and go.
func (q query) decide() Decision {
	eligible := q.survey(q.Mounts...)
	cannotBind := q.hosts.Denied || !path.IsAbs(q.Host) // the user's role, or a client on Windows
	switch {
	case q.Chosen != nil && *q.Chosen == Convert && isInterface(q.Host):
		return Decision{Action: Reject, Message: q.Name + " is a socket or an interface of the kernel: remove it from x-muster.data and x-muster.upload"}
	case q.KeptBy != "" && enginesocket.IsDockerPath(q.Host):
		return q.exemptDockerSocket(eligible)
	case q.Chosen != nil:
		return Decision{Action: *q.Chosen}
	case q.IsReplacedSocket, enginesocket.IsDockerPath(q.Host) && eligible.isAbsent():
		return q.replaceDockerSocket(eligible)
	case enginesocket.IsDockerPath(q.Host) && len(eligible.found) > 0:
		return q.keepDockerSocket(eligible)
	case q.IsBound:
		return q.decideBound(eligible)
	case q.Moved != "" && (cannotBind || eligible.isAbsent()):
		d := q.warn(Keep, "stays the host path %s, which the stack already mounts%s", q.Moved, q.alternative())
		d.Host = q.Moved
		return d
	case q.IsStored && len(eligible.found) > 0:
		return q.warn(Convert, "exists on %s, but the stack keeps the data that it stores for this path; "+
			"to mount the host path instead, list it in x-muster.host, and otherwise in x-muster.data, or in x-muster.upload, which discards writes", nodes(eligible.found))
	case q.IsStored, cannotBind && q.OfClient && q.Replaces == "":
		return Decision{Action: Convert}
	case cannotBind && q.OfClient:
		return q.reject("is new, and would replace %s: correct it", q.Replaces)
	case len(eligible.found) > 0:
		return q.decideFound()
	}
	return q.decideNotFound(eligible)
}

// decideNotFound decides for a path without stored data that no eligible node has reported.
func (q query) decideNotFound(eligible survey) Decision {
	isReportedMissing := len(eligible.missing) > 0 && len(eligible.unknown) == 0
	switch {
	case q.optional && (q.Substitute == Omit || isReportedMissing && !isDataDir(q.Host)):
		return q.omit()
	case q.Substitute == Convert && !q.isWritten():
		return Decision{Action: Convert}
	case len(eligible.unknown) > 0 && len(eligible.missing) > 0:
		return q.warn(Keep, "does not exist on %s, and %s did not report its paths, so it stays a host path%s", nodes(eligible.missing), nodes(eligible.unknown), q.alternative())
	case len(eligible.missing) == 0:
		return Decision{}
	case q.idle:
		return q.warn(Keep, "is missing, but stays a host path, because the deploy starts no task that mounts it%s", q.alternative())
	case len(eligible.down) > 0 && enginesocket.IsDockerPath(q.Host):
		return q.reject("exists on no connected node, but %s may have it: start or remove the node", nodes(eligible.down))
	case len(eligible.down) > 0:
		return q.reject("exists on no connected node, but %s may have it: start or remove the node, or list the path in x-muster.host", nodes(eligible.down))
	}
	return q.decideMissing()
}

// decideBound never converts: the path may be on a disk that is not mounted, or on a server that was lost. A
// directory below /run is missing while its daemon is stopped.
func (q query) decideBound(eligible survey) Decision {
	switch {
	case !eligible.isAbsent():
		return Decision{}
	case q.optional && !isDataDir(q.Host) && !isInterface(q.Host):
		return q.omit()
	}
	return q.warn(Keep, "exists on no node, but stays a host path, because the stack already mounts it; new tasks cannot start until you restore it%s", q.alternative())
}

// decideFound checks that each service can reach a node that has the path.
func (q query) decideFound() Decision {
	for _, m := range q.Mounts {
		if !m.Idle && q.survey(m).isAbsent() {
			return q.rejectElsewhere(m)
		}
	}
	return Decision{}
}

// decideMissing decides for a path that no eligible node has.
func (q query) decideMissing() Decision {
	all, user := q.survey(Mount{}), q.hosts.UsedBy[q.Host]
	switch {
	case len(all.found) > 0:
		return q.rejectElsewhere(q.Mounts[0])
	case isInterface(q.Host), isProgram(q.Host):
		return q.reject("exists on no node, and a volume cannot replace it: provide it on the node, or remove the mount; " +
			"for an empty directory, set bind.create_host_path")
	case q.MustExist:
		return q.reject("exists on no node, and bind.create_host_path is false: create it on the node")
	case all.unmounted != "":
		return q.reject("exists on no node, and %s: mount the file system", all.unmounted)
	case user != "":
		return q.reject("exists on no node, but service %s has used it: mount its disk, or create it on the node", user)
	case q.Replaces != "":
		return q.reject("exists on no node, and would replace %s: correct it, or create it on the node", q.Replaces)
	case q.optional:
		return q.omit()
	case all.empty != "" && !q.OfClient:
		return q.reject("exists on no node, and %s, like the mount point of a missing disk: mount the disk, or create the path", all.empty)
	case slices.ContainsFunc(q.Mounts, func(m Mount) bool { return m.Global && !m.ReadOnly }):
		return Decision{Action: Reject, Message: q.Name + " exists on no node, and a global service cannot share one volume: use a named volume, or set bind.create_host_path"}
	}
	d := Decision{Action: Convert}
	if disk := diskOf(q.Host); disk != "" && q.isWritten() && !q.OfClient {
		d = q.warn(Convert, "exists on no node, so it is stored in a volume; if a disk belongs at %s, mount the disk, and list the path in x-muster.host", disk)
	}
	d.Inferred = true
	return d
}

func (q query) omit() Decision { return q.warn(Omit, "exists on no node, so it is not mounted") }

func (q query) rejectElsewhere(m Mount) Decision {
	return Decision{Action: Reject, Message: fmt.Sprintf("%s exists only on %s, where service %s cannot run: change its constraints, or create the path on its node",
		q.Name, nodes(q.survey(Mount{}).found), m.Service)}
}

func (s *Source) warn(a Action, format string, args ...any) Decision {
	return Decision{Action: a, Message: s.Name + " " + fmt.Sprintf(format, args...)}
}

func (s *Source) reject(format string, args ...any) Decision {
	d := s.warn(Reject, format, args...)
	d.Message += s.alternative()
	return d
}

// alternative returns the end of a message that offers a volume or muster's socket, if one can replace the path.
func (s *Source) alternative() string {
	if enginesocket.IsDockerPath(s.Host) {
		return socketRemedy
	}
	if !isDataDir(s.Host) || isProgram(s.Host) || s.MustExist {
		return ""
	}
	return "; for a new volume instead, list it in x-muster.data"
}

func (s *Source) isWritten() bool {
	return slices.ContainsFunc(s.Mounts, func(m Mount) bool { return !m.ReadOnly })
}

func nodes(names []string) string {
	if len(names) == 1 {
		return "node " + names[0]
	}
	return "nodes " + stackplan.List(names)
}

func overlaps(a, b string) bool { return hostdata.Within(a, b) || hostdata.Within(b, a) }

// diskOf returns the directory at which a disk for a missing path would usually be mounted, or "".
func diskOf(host string) string {
	if parts := strings.SplitN(host, "/", 4); len(parts) > 2 && (parts[1] == "mnt" || parts[1] == "media") {
		return strings.Join(parts[:3], "/")
	}
	return ""
}
