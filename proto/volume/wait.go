package volume

import (
	"fmt"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const containerWaitPrefix = "waiting for container "

// ContainerWait returns the status message of a task that waits for a standalone container on its node. The storage
// argument is, for example, "volume data".
func ContainerWait(container, storage string) string {
	return fmt.Sprintf(containerWaitPrefix+`%s to stop using %s: run "muster compose down" or "muster stop %[1]s" on its node`, container, storage)
}

// WaitsForContainer reports whether a task's status has the message of [ContainerWait].
func WaitsForContainer(s *clusterpb.TaskStatus) bool {
	return s.GetState() == clusterpb.TaskState_TASK_STATE_READY && strings.HasPrefix(s.GetMessage(), containerWaitPrefix)
}
