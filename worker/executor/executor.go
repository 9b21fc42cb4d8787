// Package executor defines the interface between a worker and a container runtime.
//
// Every method is idempotent: a worker that restarts calls them again and gets the same outcome.
// Containers outlive the worker and the runtime.
//
// An executor handles one container at a time. Each task passed to it has been reduced to a single container
// (pod.Narrow), so task IDs in this package are container IDs. A pod's shared resources are created when its first
// container is prepared. Those resources are freed with the main container, which is therefore released last.
package executor

import (
	"context"
	"errors"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// ErrCommand is the kind of error that Start returns if the binary is not in the image or cannot be
// executed.
var ErrCommand = errors.New("the command cannot be executed")

// Executor runs the containers of tasks on this node.
type Executor interface {
	// Prepare creates everything that the task's process needs: the image, the network namespace with
	// the task's addresses, and the container. progress receives short, human-readable lines
	// ("pulling image 42 %").
	Prepare(ctx context.Context, r Request, progress func(message string)) error

	// Start runs the process of a prepared container, unless it was started before, and returns its
	// status. If the status has a start time, that time precedes all output of the process. The status also has
	// new_volume.
	Start(ctx context.Context, t *clusterpb.Task) (*clusterpb.ContainerStatus, error)

	// Wait blocks until the container's process has exited and returns its exit status. It survives a
	// restart of the runtime. It returns NotFound if there is no process.
	Wait(ctx context.Context, taskID string) (Exit, error)

	// Signal sends the task's stop signal. The spec's signal takes precedence over the image's signal, and
	// the default is SIGTERM.
	Signal(ctx context.Context, t *clusterpb.Task) error

	// Kill kills the process immediately.
	Kill(ctx context.Context, taskID string) error

	// Release frees the remaining resources of a stopped task: process, container, snapshot and
	// network. Logs are kept.
	Release(ctx context.Context, taskID string) error

	// Remove releases the task and deletes its logs. If the log driver has not delivered all logs yet, the logs are
	// deleted later, and List includes the task until then.
	Remove(ctx context.Context, taskID string) error

	// List returns every container that has resources on this node, running or not, regardless of
	// which daemon started it. The result is ordered by ID, so a main container precedes the rest of
	// its pod.
	List(ctx context.Context) ([]Found, error)
}

// Request is a request to prepare a task.
type Request struct {
	Task *clusterpb.Task
	// Sources lists the other nodes that have the task's images. An image without a source is pulled
	// from its registry, unless it is already present.
	Sources []*dispatchpb.ImageSource
	// NodeIP is the node's data path address, for templates.
	NodeIP string
	// Links are KEY=VALUE entries with the addresses of Services. The container's own variables override them.
	Links []string
}

// Exit describes how a process exited.
type Exit struct {
	Code      int32
	OOMKilled bool
	// NodeOOM is true if the process was OOM-killed below its own memory limit.
	NodeOOM bool
	// Reason is why the binary could not be executed, or "" if it was executed.
	Reason string
	// Message is from the container's termination log, if it has one.
	Message string
}

// Found is a task that exists on this node.
type Found struct {
	TaskID string
	// Running reports whether the task's process is alive.
	Running bool
	// Pid of the process, 0 when there is none.
	Pid uint32
}

// Prober is an optional interface for checking whether tasks are ready to serve.
type Prober interface {
	// HealthCheck returns the check that applies to the task: the spec's check merged over the image's check, with
	// Docker's defaults filled in. It returns nil if there is no check.
	HealthCheck(ctx context.Context, t *clusterpb.Task) (*clusterpb.HealthCheck, error)
	// Exposed returns the TCP ports that the image of a prepared task exposes.
	Exposed(ctx context.Context, taskID string) ([]uint16, error)
	// Exec runs argv inside the task's container as the container's user, and returns the exit status and at
	// most 4 KiB of output.
	Exec(ctx context.Context, taskID string, argv []string) (status int32, output string, err error)
}

// HookRunner is an optional interface for running the commands of hooks.
type HookRunner interface {
	// RunHook is like Prober.Exec, but applies the command's user, directory, environment and privileges.
	RunHook(ctx context.Context, taskID string, c *clusterpb.HookCommand) (status int32, output string, err error)
}

// Restarter is an optional interface for starting a container again within its task.
type Restarter interface {
	// Reset deletes a container's process and writable layer, so that Prepare and Start create new ones. The container
	// keeps its network, volumes, secrets and logs.
	Reset(ctx context.Context, taskID string) error
	// Image returns the image that the spec named when the container was created, or "" if an earlier release created
	// it. It returns NotFound if there is no container.
	Image(ctx context.Context, taskID string) (string, error)
	// Rebooted reports whether the node has rebooted since the last call of Start for a task. It takes the IDs of all
	// of the task's containers.
	Rebooted(ctx context.Context, ids []string) (bool, error)
}

// Network gives tasks their network namespaces; ingress implements it.
type Network interface {
	// Attach creates the namespace with these attachments and returns its path.
	Attach(ctx context.Context, taskID string, attachments []*clusterpb.Attachment) (netns string, err error)
	// Adopt makes Attach use the namespace at a path instead of creating one.
	Adopt(taskID, netns string) error
	// Detach removes the task's namespace.
	Detach(ctx context.Context, taskID string) error
	// Attached lists the tasks that have a namespace.
	Attached() ([]string, error)
}

// ErrPullForbidden reports that an image is not stored in the cluster and that its pull policy is "never". The error's
// kind is NotFound.
var ErrPullForbidden = errdefs.ErrNotFound.WithMessage("no node has it, and the pull policy is never")
