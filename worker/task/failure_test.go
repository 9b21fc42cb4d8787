package task

import (
	"errors"
	"fmt"
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/worker/executor"
)

func TestFailureOf(t *testing.T) {
	pull := func(err error) error { return fmt.Errorf("image: %w", &image.Refusal{Err: err}) }
	for want, causes := range map[clusterpb.TaskStatus_Failure][]error{
		clusterpb.TaskStatus_FAILURE_UNSPECIFIED: {
			exitError{}, exitError{executor.Exit{Code: 1}}, errdefs.ErrNotFound, unhealthyError{"no space left on device"},
		},
		clusterpb.TaskStatus_FAILURE_IMAGE_NOT_FOUND:      {pull(errdefs.ErrNotFound), attributeError(nil, 1, pull(errdefs.ErrNotFound))},
		clusterpb.TaskStatus_FAILURE_REGISTRY_DENIED:      {errors.Join(pull(errdefs.ErrPermissionDenied), errdefs.ErrNotFound)},
		clusterpb.TaskStatus_FAILURE_REGISTRY_UNAVAILABLE: {pull(image.NoAnswer(1))},
		clusterpb.TaskStatus_FAILURE_NO_SPACE:             {pull(errors.New("write blob: no space left on device"))},
		clusterpb.TaskStatus_FAILURE_COMMAND: {
			startError{executor.ErrCommand}, exitError{executor.Exit{Code: 127}}, exitError{executor.Exit{Code: 255, Reason: "for arm64"}},
		},
	} {
		for _, cause := range causes {
			if got := failureOf(cause); got != want {
				t.Errorf("%q is %v, want %v", cause, got, want)
			}
		}
	}
}

func TestRateLimitHasReason(t *testing.T) {
	for status, want := range map[int]clusterpb.TaskStatus_Reason{429: clusterpb.TaskStatus_REASON_RATE_LIMITED, 503: clusterpb.TaskStatus_REASON_UNSPECIFIED} {
		cause := fmt.Errorf("image: %w", &image.Refusal{Err: errors.New("429 Too Many Requests"), StatusCode: status})
		if main, sidecar := reasonOf(cause), reasonOf(attributeError(nil, 1, cause)); main != want || sidecar != want {
			t.Errorf("status %d: %v, and %v for a sidecar; want %v", status, main, sidecar, want)
		}
	}
}
