package lease

import (
	"slices"
	"time"
)

// lowWaterGracePeriod is how long a node still counts toward the low-water mark after a graceful disconnect. Its kernel
// continues to forward packets using the old rules.
const lowWaterGracePeriod = 10 * time.Second

// LowWaterMark returns the highest index that every live node has applied to its kernel. If there are no live nodes, it
// returns the argument "index". For a connected node, the sessionIndex callback returns the index that the node is
// known to have applied. A node without a session still counts as live until its lease expires, because its kernel
// continues to forward packets. A killed node therefore holds the mark back only until its lease expires. After a
// graceful disconnect, a node counts for at most lowWaterGracePeriod.
func (l *Table) LowWaterMark(index uint64, now time.Time, sessionIndex func(id string) (uint64, bool)) uint64 {
	mark := index
	for id, n := range l.nodes {
		at, ok := sessionIndex(id)
		switch {
		case ok:
		case !n.left.IsZero() && now.Sub(n.left) > lowWaterGracePeriod:
			continue
		default:
			at = n.acked
		}
		mark = min(mark, at)
	}
	return mark
}

// Owes reports whether a node must be sent the current low-water mark. The sent argument is the last mark that was sent
// to the node. The result is true if any index in awaited satisfies sent < index <= mark.
func Owes(awaited []uint64, sent, mark uint64) bool {
	return slices.ContainsFunc(awaited, func(index uint64) bool { return sent < index && index <= mark })
}
