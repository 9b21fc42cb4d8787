package journal

import (
	"fmt"
	"math/rand"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	eventspb "github.com/muster/muster/proto/events/v1"
)

// fill appends n events with the same timestamp at consecutive indexes.
func fill(j *Journal, n int, at time.Duration, reason func() string) {
	stamp := timestamppb.New(time.Unix(0, 0).Add(at))
	for range n {
		j.Append(&eventspb.Event{Position: &eventspb.Position{Index: j.View().Last().GetIndex() + 1, Number: 1}, Time: stamp, Reason: reason()})
	}
}

func noReason() string { return "" }

// count returns the number of events after index. It checks that they are consecutive, starting
// right after index or after a reported gap.
func count(t *testing.T, v View, index uint64) (n int) {
	t.Helper()
	for {
		events, gap, err := v.After(&eventspb.Position{Index: index})
		if err != nil || gap != nil && n > 0 {
			t.Fatalf("after %d: gap %v, %v", index, gap, err)
		}
		if len(events) == 0 {
			return n
		}
		index = max(index, gap.GetThrough().GetIndex())
		for _, e := range events {
			if index++; e.GetPosition().GetIndex() != index {
				t.Fatalf("got %v, want index %d", e, index)
			}
			n++
		}
	}
}

func TestReadFromAnyPosition(t *testing.T) {
	var j Journal
	fill(&j, 1000, 0, noReason)
	v := j.View()
	fill(&j, 300, 0, noReason) // must not affect the view
	for _, after := range []int{0, 255, 256, 257, 512, 999, 1000} {
		if n := count(t, v, uint64(after)); n != 1000-after {
			t.Errorf("%d events after %d", n, after)
		}
	}
	hundreds := func(e *eventspb.Event) bool { return e.GetPosition().GetIndex()%100 == 0 }
	for n, want := range map[uint32]uint64{1: 999, 9: 199, 11: 0} {
		if p, err := v.Tail(n, hundreds); err != nil || p.GetIndex() != want {
			t.Errorf("the last %d come after %v (%v), want %d", n, p, err, want)
		}
	}
}

func TestEventCountLimit(t *testing.T) {
	var j Journal
	fill(&j, MaxEvents+1, 0, noReason)
	if n := count(t, j.View(), 0); n > MaxEvents || n < MaxEvents-blockEvents {
		t.Errorf("%d events are kept", n)
	}
}

func TestByteLimit(t *testing.T) {
	var j Journal
	noise, b := rand.New(rand.NewSource(1)), make([]byte, 1500)
	fill(&j, 1600, 0, func() string {
		_, _ = noise.Read(b)
		return fmt.Sprintf("%x", b)
	})
	if v := j.View(); size(v.blocks) > maxBytes || count(t, v, 0) == 1600 {
		t.Errorf("%d bytes are kept", size(v.blocks))
	}
}

func TestSince(t *testing.T) {
	var j Journal
	fill(&j, 600, 0, noReason)
	fill(&j, 2, time.Second, noReason)
	for second, want := range []int{602, 2, 0} {
		v := j.View().Since(time.Unix(int64(second), 0))
		if n := count(t, v, 0); n != want || v.Last().GetIndex() != 602 {
			t.Errorf("since second %d: %d events up to %v, want %d", second, n, v.Last(), want)
		}
	}
}

func TestDamagedBlockIsAnError(t *testing.T) {
	var j Journal
	j.Restore(&eventspb.Journal{Blocks: []*eventspb.Block{{Last: &eventspb.Position{Index: 1}, Data: []byte("x")}}})
	if _, _, err := j.View().After(nil); !errdefs.IsDataLoss(err) {
		t.Errorf("got %v", err)
	}
}
