package task

import (
	"errors"
	"net/http"
	"strings"
	"syscall"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/host/diskspace"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/worker/executor"
)

// failureOf classifies the cause that ended a task. Managers receive only the text of the cause, so the node must
// classify the cause while the error's type is still available.
func failureOf(cause error) clusterpb.TaskStatus_Failure {
	var (
		part      containerError
		healthErr unhealthyError
		exit      exitError
		rejection *image.Refusal
	)
	switch {
	case errors.As(cause, &part):
		return part.kind
	case errors.As(cause, &healthErr): // match before the text checks: the message is the task's own output
	case errors.As(cause, &exit) && exit.NodeOOM:
		return clusterpb.TaskStatus_FAILURE_NODE_MEMORY
	case errors.As(cause, &exit):
		if exit.Reason != "" || exit.Code == executor.ExitNotExecutable || exit.Code == executor.ExitNotFound {
			return clusterpb.TaskStatus_FAILURE_COMMAND
		}
	case errors.Is(cause, executor.ErrCommand):
		return clusterpb.TaskStatus_FAILURE_COMMAND
	case errors.Is(cause, diskspace.ErrRunDirFull):
		return clusterpb.TaskStatus_FAILURE_RUN_DIRECTORY_FULL
	case strings.Contains(cause.Error(), syscall.ENOSPC.Error()): // containerd's API carries no errno
		return clusterpb.TaskStatus_FAILURE_NO_SPACE
	case errors.Is(cause, executor.ErrPullForbidden):
		return clusterpb.TaskStatus_FAILURE_IMAGE_NOT_FOUND
	case !errors.As(cause, &rejection):
	case errdefs.IsNotFound(rejection):
		return clusterpb.TaskStatus_FAILURE_IMAGE_NOT_FOUND
	case errdefs.IsPermissionDenied(rejection):
		return clusterpb.TaskStatus_FAILURE_REGISTRY_DENIED
	default:
		return clusterpb.TaskStatus_FAILURE_REGISTRY_UNAVAILABLE
	}
	return clusterpb.TaskStatus_FAILURE_UNSPECIFIED
}

// reasonOf classifies the cause in more detail than failureOf.
func reasonOf(cause error) clusterpb.TaskStatus_Reason {
	if part, ok := errors.AsType[containerError](cause); ok {
		return part.code
	}
	if refusal, ok := errors.AsType[*image.Refusal](cause); ok && errdefs.IsUnavailable(refusal) && refusal.StatusCode == http.StatusTooManyRequests {
		return clusterpb.TaskStatus_REASON_RATE_LIMITED
	}
	return clusterpb.TaskStatus_REASON_UNSPECIFIED
}

// isPullFailure reports whether an image could not be pulled.
func isPullFailure(err error) bool {
	kind := failureOf(err)
	return kind == clusterpb.TaskStatus_FAILURE_IMAGE_NOT_FOUND || kind == clusterpb.TaskStatus_FAILURE_REGISTRY_DENIED ||
		kind == clusterpb.TaskStatus_FAILURE_REGISTRY_UNAVAILABLE
}

// setError records why a task does not run.
func setError(s *clusterpb.TaskStatus, cause error) {
	s.Err, s.Failure, s.Reason = cause.Error(), failureOf(cause), reasonOf(cause)
}

func clearError(s *clusterpb.TaskStatus) {
	s.Err, s.Failure, s.Reason = "", clusterpb.TaskStatus_FAILURE_UNSPECIFIED, clusterpb.TaskStatus_REASON_UNSPECIFIED
}
