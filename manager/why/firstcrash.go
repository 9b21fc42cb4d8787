package why

import (
	"context"
	"fmt"
	"time"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager/api/lookup"
	"github.com/muster/muster/manager/internal/firstcrash"
	"github.com/muster/muster/proto/id"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// firstCrash is the start of the crash loop of a diagnosed service or task. The zero value means that there is none.
type firstCrash struct {
	crash *firstcrash.Crash
	lines []string
}

func (m *Manager) readFirstCrash(ctx context.Context, st *state.State, r *whypb.WhyRequest) (c firstCrash) {
	const maxLines = 10
	// The diagnosis has already looked up the name.
	if r.GetKind() == whypb.Kind_KIND_SERVICE {
		svc, _ := lookup.Service(st, r.GetName())
		c.crash = firstcrash.Of(st, svc.GetId(), 0)
	} else if r.GetKind() == whypb.Kind_KIND_TASK {
		t, _ := lookup.Task(st, r.GetName())
		c.crash = firstcrash.Of(st, t.GetServiceId(), t.GetSlot())
	}
	if c.crash == nil {
		return c
	}
	ctx, cancel := context.WithTimeout(ctx, firstcrash.Timeout)
	defer cancel()
	c.lines = firstcrash.Dialer(m.Nodes.Client).LastLines(ctx, st, c.crash, maxLines)
	return c
}

// addTo adds the crash to a diagnosis that it may explain.
func (c firstCrash) addTo(resp *whypb.WhyResponse, st *state.State) {
	const maxCause = 200
	if c.crash == nil || !firstcrash.Explains(resp.GetCause()) {
		return
	}
	age := time.Since(c.crash.At).Round(time.Second)
	cause := text.Clean(text.Printable(c.crash.Cause), maxCause)
	task, node := id.Short(c.crash.Task.GetId()), state.NodeName(st, c.crash.Task.GetNodeId())
	resp.Chain = append(resp.Chain, &whypb.Step{
		Stage: "restarts", Fault: true,
		Text: fmt.Sprintf("the first crash was task %s on %s, %s ago: %s", task, node, age, cause),
	})
	resp.FirstCrashLines = c.lines
}
