// Package scratch identifies the tasks of backup tests. Such a task is not in the cluster's state. Its node gives it
// only a loopback device, and a private copy in place of each named volume. See
// manager/internal/volume/testrun/DESIGN.md.
package scratch

import (
	"strings"

	"github.com/muster/muster/proto/id"
)

// Address is the only IP address of a scratch task.
const Address = "127.0.0.1"

// prefix starts no other ID: 128 bits in base 36 start with at most "f", and a standalone container's ID is hexadecimal.
const prefix = "test"

// NewTaskID returns a random ID for a scratch task.
func NewTaskID() string { return prefix + id.New()[len(prefix):] }

// IsTask reports whether an ID is that of a scratch task, or of one of its containers.
func IsTask(containerID string) bool {
	taskID, _, _ := strings.Cut(containerID, ".")
	return strings.HasPrefix(taskID, prefix) && id.Valid(taskID)
}
