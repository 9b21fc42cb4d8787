package firstcrash

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	// Timeout is how long a diagnosis or a notification may wait for a log.
	Timeout = 2 * time.Second
	maxLine = 300
)

// Explains reports whether the first crash may explain a cause.
func Explains(cause whypb.Cause) bool {
	return slices.Contains([]whypb.Cause{
		whypb.Cause_CAUSE_CRASH_LOOP, whypb.Cause_CAUSE_EXITS_AT_ONCE, whypb.Cause_CAUSE_EXITED, whypb.Cause_CAUSE_OUT_OF_MEMORY, whypb.Cause_CAUSE_UNHEALTHY,
	}, cause)
}

// OfFinding is like [Of], for the subject of a finding that the first crash may explain. It also returns a crash that has
// not been repeated yet, because a finding may be sent before the second crash, and is sent only once.
func OfFinding(st *state.State, f *clusterpb.Finding) *Crash {
	if !Explains(finding.CauseOf(f.GetCode())) {
		return nil
	}
	return earliestCrash(slot.Group(st.TasksOf(f.GetSubject().GetId())), f.GetStartedAt().AsTime(), st.Time)
}

// Dialer prepares a connection to the control port of a node.
type Dialer func(nodeID, addr string) (*grpc.ClientConn, error)

// LastLines returns at most limit lines that precede a crash. It returns nil if the task's node does not
// respond before ctx is done.
func (dial Dialer) LastLines(ctx context.Context, st *state.State, c *Crash, limit int) (lines []string) {
	n, _ := st.Node(c.Task.GetNodeId())
	if !lifecycle.Connected(n) {
		return nil
	}
	conn, err := dial(n.GetId(), n.GetDescription().GetControlAddr())
	if err != nil {
		return nil
	}
	defer conn.Close()
	container := pod.ContainerID(c.Task.GetId(), pod.At(c.Task.GetSpec(), c.container).GetName())
	// The log is only additional evidence.
	report, _ := whypb.NewExamineServiceClient(conn).Examine(ctx, &whypb.ExamineRequest{ContainerId: container, LogUntil: c.logEnd})
	all := report.GetLastLines()
	for _, line := range all[max(0, len(all)-limit):] {
		lines = append(lines, text.Clean(text.Printable(line), maxLine))
	}
	return lines
}
