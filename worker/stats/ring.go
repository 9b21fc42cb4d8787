package stats

import (
	"encoding/binary"
	"iter"
	"time"

	statspb "github.com/muster/muster/proto/stats/v1"
	"github.com/muster/muster/proto/usage"
)

// width is the number of values in a sample.
const width = 13

// The positions of some fields in point.values.
const cpuIndex, memoryIndex = 0, 1

// numbers returns the fields of a sample in the order of point.values.
func numbers(s *statspb.Sample) [width]*uint64 {
	return [...]*uint64{
		&s.CpuNanos, &s.MemoryBytes, &s.ReceivedBytes, &s.SentBytes, &s.ReceivedPackets, &s.SentPackets, &s.CpuPeriods,
		&s.ThrottledPeriods, &s.ThrottledNanos, &s.ReadBytes, &s.WrittenBytes, &s.Pids, &s.OomKills,
	}
}

// point is a sample in its stored form.
type point struct {
	at     time.Duration // since the sampler was created
	values [width]uint64
}

// ring is the history of a task. Only its first and last points are stored in full. Each point after the first is
// stored as a varint-encoded delta from the previous one: the elapsed time, a bit mask of the changed values, and the
// differences. A delta takes 6 bytes for an idle task and about 35 for a busy one, whereas a full point takes 112.
type ring struct {
	first, last point
	deltas      []byte
}

func newRing(p point) ring { return ring{first: p, last: p} }

// add appends a point, and drops the points that are no longer needed to cover usage.Retention.
func (r *ring) add(p point) {
	r.deltas, r.last = appendDelta(r.deltas, r.last, p), p
	for {
		second, rest := applyDelta(r.first, r.deltas)
		if second.at > p.at-usage.Retention {
			return
		}
		r.first, r.deltas = second, rest
	}
}

// all yields the points, oldest first.
func (r *ring) all() iter.Seq[point] {
	return func(yield func(point) bool) {
		for p, rest := r.first, r.deltas; yield(p) && len(rest) > 0; {
			p, rest = applyDelta(p, rest)
		}
	}
}

func appendDelta(b []byte, from, to point) []byte {
	var changed uint64
	for i := range width {
		if from.values[i] != to.values[i] {
			changed |= 1 << i
		}
	}
	b = binary.AppendUvarint(b, uint64(to.at-from.at))
	b = binary.AppendUvarint(b, changed)
	for i := range width {
		if changed&(1<<i) != 0 {
			b = binary.AppendVarint(b, int64(to.values[i]-from.values[i]))
		}
	}
	return b
}

// applyDelta applies the first delta in b to p. It returns the resulting point and the rest of b.
func applyDelta(p point, b []byte) (next point, rest []byte) {
	passed, n := binary.Uvarint(b)
	p.at, b = p.at+time.Duration(passed), b[n:]
	changed, n := binary.Uvarint(b)
	b = b[n:]
	for i := range width {
		if changed&(1<<i) != 0 {
			change, n := binary.Varint(b)
			p.values[i], b = p.values[i]+uint64(change), b[n:]
		}
	}
	return p, b
}
