package notify

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager/internal/firstcrash"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	quotedLines = 3
	maxQuote    = 500
)

// withFirstCrashes returns a copy of the list in which the start of a finding quotes the log of its first crash. The quote
// is read for each delivery, so that no log line is stored in raft.
func (n *Notifier) withFirstCrashes(ctx context.Context, list []*clusterpb.Notification) []*clusterpb.Notification {
	ctx, cancel := context.WithTimeout(ctx, firstcrash.Timeout)
	defer cancel()
	st, list := n.cfg.Store.State(), slices.Clone(list)
	for i, queued := range list {
		crash := firstcrash.OfFinding(st, queued.GetFinding())
		if crash == nil || queued.GetEndedAt() != nil {
			continue
		}
		if lines := n.cfg.Node.LastLines(ctx, st, crash, quotedLines); len(lines) > 0 {
			list[i] = proto.CloneOf(queued)
			list[i].GetFinding().Cause += "; the first crash logged: " + text.Clean(strings.Join(lines, " | "), maxQuote)
		}
	}
	return list
}
