package routestats

import (
	"testing"

	routestatspb "github.com/muster/muster/proto/routestats/v1"
)

func TestSummarize(t *testing.T) {
	// 90 requests took from 1 to 2 ms, 8 from 4 to 8 ms, and 2 exceeded the last bucket.
	c := &routestatspb.Counts{
		Requests: 100, RequestsPerSecond: 0.5, Responses: []uint64{0, 0, 30, 0, 60, 10}, Outcomes: &routestatspb.Outcomes{Served: 30, Failed: 4, Unavailable: 6},
		Durations: []uint64{0, 0, 0, 90, 90, 98, 98, 98, 98, 98, 98, 98, 98, 98, 98, 98},
	}
	if got, want := Summarize(c), (Summary{"100", "0.50/s", "60", "10", "25.0%", "1.6ms", "6.5ms", ">8.2s"}); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	if got, want := Summarize(nil), (Summary{"0", "0.00/s", "0", "0", "0.0%", "-", "-", "-"}); got != want {
		t.Errorf("without counts: got %v, want %v", got, want)
	}
}
