// Package executor says what a container runtime must do for a worker.
//
// Every method is idempotent: a worker that restarts calls them again and
// gets the same outcome. Containers outlive the worker and the runtime.
//
// An executor handles one container at a time. The tasks that it is given are
// narrowed to one container (pod.Narrow), so their ids are those of containers. What
// the containers of a pod share is made with the first that is prepared and freed
// with the main one, which is therefore released last.
package executor

import (
	"context"
	"errors"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// ErrCommand is the kind of an error of Start when the program is not in the image,
// or cannot be executed.
var ErrCommand = errors.New("the command cannot be executed")

// Executor runs the containers of tasks on this node.
type Executor interface {
	// Prepare makes everything the task's process needs: the image, the
	// network namespace with the task's addresses, the container. progress
	// takes one short line at a time for people ("pulling image 42 %").
	Prepare(ctx context.Context, r Request, progress func(message string)) error

	// Start runs the process of a prepared container, unless it was started before,
	// and tells about it.
	Start(ctx context.Context, t *clusterpb.Task) (*clusterpb.ContainerStatus, error)

	// Wait blocks until the process of the container has ended and says
	// how. It survives a restart of the runtime. NotFound when there is no process.
	Wait(ctx context.Context, taskID string) (Exit, error)

	// Signal sends the stop signal of the task (spec, image, SIGTERM).
	Signal(ctx context.Context, t *clusterpb.Task) error

	// Kill ends the process at once.
	Kill(ctx context.Context, taskID string) error

	// Release frees what a stopped task still holds: process, container,
	// snapshot, network. Logs stay.
	Release(ctx context.Context, taskID string) error

	// Remove releases the task and deletes its logs. Those that its log driver has yet
	// to deliver go later, and List shows the task until then.
	Remove(ctx context.Context, taskID string) error

	// List returns every container that has left a trace on this node, running or
	// not, whoever started it, in order of ids: a main container before the rest of its pod.
	List(ctx context.Context) ([]Found, error)
}

// Request asks for a task to be prepared.
type Request struct {
	Task *clusterpb.Task
	// Sources say which other nodes hold the task's images; an image without one
	// comes from its registry, if it is not here already.
	Sources []*dispatchpb.ImageSource
}

// Exit is how a process ended.
type Exit struct {
	Code      int32
	OOMKilled bool
	// Reason is why the program could not be executed, "" if it was.
	Reason string
}

// Found is a task that exists on this node.
type Found struct {
	TaskID string
	// Running: its process lives.
	Running bool
	// Pid of the process, 0 when there is none.
	Pid uint32
}

// Prober finds out whether tasks are ready to serve; an optional ability.
type Prober interface {
	// HealthCheck returns the check that applies to the task: the spec's
	// merged over the image's, with Docker's defaults filled in, or nil when
	// there is none.
	HealthCheck(ctx context.Context, t *clusterpb.Task) (*clusterpb.HealthCheck, error)
	// Exposed returns the TCP ports on which the image of a prepared task says that
	// it listens.
	Exposed(ctx context.Context, taskID string) ([]uint16, error)
	// Exec runs argv inside the task's container as its user and returns the
	// exit status and at most 4 KiB of output.
	Exec(ctx context.Context, taskID string, argv []string) (status int32, output string, err error)
}

// Network gives tasks their network namespaces; ingress implements it.
type Network interface {
	// Attach makes the namespace with these attachments and returns its path.
	Attach(ctx context.Context, taskID string, attachments []*clusterpb.Attachment) (netns string, err error)
	// Adopt has Attach use the namespace at a path instead of making one.
	Adopt(taskID, netns string) error
	// Detach removes it.
	Detach(ctx context.Context, taskID string) error
	// Attached lists the tasks that have one.
	Attached() ([]string, error)
}
