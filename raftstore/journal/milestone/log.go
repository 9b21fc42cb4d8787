package milestone

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/klauspost/compress/snappy"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/finding/record"
	"github.com/muster/muster/internal/protocopy"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
)

// The limits of a log. When the closed milestones exceed one, the oldest block is dropped.
const (
	// MaxClosed limits the number of closed milestones.
	MaxClosed = 64 << 10
	// maxBytes limits the total size of the compressed blocks.
	maxBytes  = 4 << 20
	blockSize = 256
	// maxOpen limits the open milestones. It leaves room for repetitions besides the findings, which the leader limits.
	maxOpen = 4096
)

// Log is the record of milestones. Its methods may be called concurrently.
type Log struct {
	mu            sync.Mutex
	completeSince *timestamppb.Timestamp
	blocks        []*eventspb.Block
	recent, open  []*eventspb.Milestone
}

// Saved returns the current content. The caller must not modify it.
func (l *Log) Saved() *eventspb.Milestones {
	l.mu.Lock()
	defer l.mu.Unlock()
	return &eventspb.Milestones{CompleteSince: l.completeSince, Blocks: l.blocks, Recent: slices.Clip(l.recent), Open: slices.Clone(l.open)}
}

// Restore replaces the content by that of a snapshot. If the snapshot has none, the record starts at the snapshot's time.
func (l *Log) Restore(saved *eventspb.Milestones, at time.Time) {
	if saved == nil {
		saved = &eventspb.Milestones{CompleteSince: timestamppb.New(at)}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.completeSince, l.blocks, l.recent, l.open = saved.GetCompleteSince(), saved.GetBlocks(), slices.Clip(saved.GetRecent()), slices.Clone(saved.GetOpen())
}

// Append adds the results of [Select]. The content does not depend on how they are grouped into calls.
func (l *Log) Append(added ...*eventspb.Milestone) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range added {
		if m.GetFirst().GetType() == event.Finding {
			l.appendFinding(m)
		} else {
			l.appendSummary(m)
		}
	}
}

// appendFinding ignores a second start and a second end, which a retried proposal can cause.
func (l *Log) appendFinding(m *eventspb.Milestone) {
	e := m.GetFirst()
	i := slices.IndexFunc(l.open, func(o *eventspb.Milestone) bool {
		return o.GetFirst().GetId() == e.GetId() && o.GetFirst().GetType() == event.Finding
	})
	switch isStart := e.GetAction() == record.Started; {
	case isStart && i < 0:
		l.open = append(l.open, m)
	case isStart || i < 0:
	case e.GetAction() == record.Ended:
		l.close(Extend(l.open[i], m))
		l.open = slices.Delete(l.open, i, i+1)
	case e.GetAction() == record.Escalated:
		l.close(Extend(l.open[i], m))
		l.open[i] = m
	default:
		l.open[i] = Extend(l.open[i], m)
	}
}

func (l *Log) appendSummary(m *eventspb.Milestone) {
	e := m.GetFirst()
	isRepeated := func(o *eventspb.Milestone) bool { return Continues(o, e) && o.GetFirst().GetNodeId() == e.GetNodeId() }
	if i := slices.IndexFunc(l.open, isRepeated); i >= 0 {
		l.open[i] = Extend(l.open[i], m)
		return
	}
	interrupts, excess := Interrupts(e), len(l.open)+1-maxOpen
	l.open = slices.DeleteFunc(l.open, func(o *eventspb.Milestone) bool {
		isInterrupted := interrupts && o.GetFirst().GetId() == e.GetId()
		isOver := o.GetFirst().GetType() != event.Finding && (excess > 0 || isInterrupted || hasExpired(o, e.GetTime().AsTime()))
		if isOver {
			excess--
			l.close(o)
		}
		return isOver
	})
	if repeatWindow(e) > 0 {
		l.open = append(l.open, m)
	} else {
		l.close(m)
	}
}

// Extend returns a milestone that also covers the events of another, which does not start earlier.
func Extend(m, later *eventspb.Milestone) *eventspb.Milestone {
	m = protocopy.Shallow(m)
	if m.GetFirst().GetType() != event.Finding {
		m.Repeats += 1 + later.GetRepeats()
	}
	if m.GetFirst().GetType() == event.Finding || !Latest(later).GetTime().AsTime().Before(Latest(m).GetTime().AsTime()) {
		m.Last = Latest(later)
	}
	m.Services, m.Stacks = union(m.GetServices(), later.GetServices()), union(m.GetStacks(), later.GetStacks())
	return m
}

func union(a, b []string) []string {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Compact(all)
}

// close stores a milestone that will not change, and drops old blocks to stay within the limits.
func (l *Log) close(m *eventspb.Milestone) {
	if l.recent = append(l.recent, m); len(l.recent) < blockSize {
		return
	}
	l.blocks, l.recent = append(slices.Clip(l.blocks), compress(l.recent)), nil
	size := 0
	for _, b := range l.blocks {
		size += len(b.GetData())
	}
	for (len(l.blocks)+1)*blockSize > MaxClosed || size > maxBytes {
		oldest := l.blocks[0]
		l.blocks, size = l.blocks[1:], size-len(oldest.GetData())
		if oldest.GetTime().AsTime().After(l.completeSince.AsTime()) {
			l.completeSince = oldest.GetTime()
		}
	}
}

func compress(list []*eventspb.Milestone) *eventspb.Block {
	raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(&eventspb.MilestoneList{Milestones: list})
	if err != nil {
		// Encoding fails only for invalid UTF-8, and every string was either decoded from a command or sanitized.
		panic(fmt.Sprintf("journal: encode milestones: %v", err))
	}
	newest := slices.MaxFunc(list, func(a, b *eventspb.Milestone) int {
		return Latest(a).GetTime().AsTime().Compare(Latest(b).GetTime().AsTime())
	})
	return &eventspb.Block{Time: Latest(newest).GetTime(), Data: slices.Clone(snappy.Encode(nil, raw))}
}

// Each calls visit for the milestones of a record, in no particular order. It may omit those that have ended before
// since. An error means that a snapshot contained a damaged block.
func Each(saved *eventspb.Milestones, since time.Time, visit func(*eventspb.Milestone)) error {
	for _, b := range saved.GetBlocks() {
		if b.GetTime().AsTime().Before(since) {
			continue
		}
		var list eventspb.MilestoneList
		raw, err := snappy.Decode(nil, b.GetData())
		if err == nil {
			err = proto.Unmarshal(raw, &list)
		}
		if err != nil {
			return fmt.Errorf("the timeline up to %s is damaged: %w: %w", b.GetTime().AsTime().Format(time.RFC3339), err, errdefs.ErrDataLoss)
		}
		for _, m := range list.GetMilestones() {
			visit(m)
		}
	}
	for _, m := range slices.Concat(saved.GetRecent(), saved.GetOpen()) {
		visit(m)
	}
	return nil
}
