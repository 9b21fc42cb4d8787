package journal

import (
	"bytes"
	"fmt"
	"slices"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/klauspost/compress/snappy"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
)

// blockEvents is the number of events that are compressed together. Adjacent events share most of
// their IDs and names.
const blockEvents = 256

// scratch holds the temporary buffers of compress, which are several times larger than its result.
type scratch struct{ raw, packed []byte }

var scratches = sync.Pool{New: func() any { return new(scratch) }} //nolint:gochecknoglobals // a pool carries no state

func compress(events []*eventspb.Event) *eventspb.Block {
	s, _ := scratches.Get().(*scratch)
	defer scratches.Put(s)
	raw, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend(s.raw[:0], &eventspb.EventList{Events: events})
	if err != nil {
		// Encoding fails only for invalid UTF-8. That cannot happen here, because every string was either decoded from
		// a command or sanitized.
		panic(fmt.Sprintf("journal: encode events: %v", err))
	}
	s.raw, s.packed = raw, snappy.Encode(s.packed[:cap(s.packed)], raw)
	// If a leader has set the clock back, the last event may not have the highest timestamp.
	latest := slices.MaxFunc(events, func(a, b *eventspb.Event) int { return a.GetTime().AsTime().Compare(b.GetTime().AsTime()) })
	return &eventspb.Block{
		Last: events[len(events)-1].GetPosition(),
		Time: latest.GetTime(),
		Data: bytes.Clone(s.packed),
	}
}

func decompress(b *eventspb.Block) ([]*eventspb.Event, error) {
	var list eventspb.EventList
	raw, err := snappy.Decode(nil, b.GetData())
	if err == nil {
		err = proto.Unmarshal(raw, &list)
	}
	if err != nil {
		return nil, fmt.Errorf("events up to %s are damaged: %w: %w", event.FormatPosition(b.GetLast()), err, errdefs.ErrDataLoss)
	}
	return list.GetEvents(), nil
}

func size(blocks []*eventspb.Block) (n int) {
	for _, b := range blocks {
		n += len(b.GetData())
	}
	return n
}
