package pacing

import (
	"testing"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestVerdictWait(t *testing.T) {
	const notJudged, passed = clusterpb.TrafficVerdict_RESULT_NOT_JUDGED, clusterpb.TrafficVerdict_RESULT_PASSED
	for name, tt := range map[string]struct {
		verdict *clusterpb.TrafficVerdict
		want    time.Duration
	}{
		"no route":          {nil, 0},
		"idle":              {&clusterpb.TrafficVerdict{Result: notJudged, PreviousRequests: 3}, 0},
		"busy":              {&clusterpb.TrafficVerdict{Result: notJudged, PreviousRequests: 50}, firstLook},
		"first responses":   {&clusterpb.TrafficVerdict{Result: notJudged, Requests: 2, PreviousRequests: 6}, firstLook},
		"good":              {&clusterpb.TrafficVerdict{Result: passed, Requests: 30, Errors: 1, PreviousRequests: 90}, 0},
		"every other fails": {&clusterpb.TrafficVerdict{Result: passed, Requests: 5, Errors: 2, PreviousRequests: 15}, maxDoubt},
		"both fail":         {&clusterpb.TrafficVerdict{Result: passed, Requests: 10, Errors: 4, PreviousRequests: 30, PreviousErrors: 9}, 0},
		"failed":            {&clusterpb.TrafficVerdict{Result: clusterpb.TrafficVerdict_RESULT_FAILED, Requests: 5, Errors: 5}, 0},
	} {
		if got := VerdictWait(tt.verdict); got != tt.want {
			t.Errorf("%s: %s, want %s", name, got, tt.want)
		}
	}
}
