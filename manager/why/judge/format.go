package judge

import (
	"fmt"
	"strings"
	"time"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/raftstore/state"
)

// maxLine limits a line of a response, in bytes.
const maxLine = 600

// oneLine sanitizes text from tasks and nodes for display on one line.
func oneLine(s string) string {
	return strings.TrimRight(strings.NewReplacer("\n", " ", "\t", " ").Replace(text.Clean(s, maxLine)), " ")
}

// taskName returns a name such as "web.1 on node2". A task of a global service is identified by its
// node instead of a slot.
func taskName(st *state.State, t *clusterpb.Task) string {
	switch {
	case t.GetSlotNodeId() != "":
		return t.GetServiceName() + " on " + state.NodeName(st, t.GetSlotNodeId())
	case t.GetNodeId() != "":
		return pod.ShortName(t) + " on " + state.NodeName(st, t.GetNodeId())
	}
	return pod.ShortName(t)
}

// formatDuration formats a duration without insignificant digits.
func formatDuration(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d >= 2*day:
		return fmt.Sprintf("%d days", d.Round(day)/day)
	case d >= time.Second:
		return d.Round(time.Second).String()
	}
	return max(0, d).Round(time.Millisecond).String()
}

// list joins the first few names.
func list(names []string) string { return text.List(names, maxListed) }

// detail returns s prefixed with ": ", or "" if s is empty.
func detail(s string) string {
	if s = strings.TrimSpace(s); s == "" {
		return ""
	}
	return ": " + s
}
