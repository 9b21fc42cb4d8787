package human

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestUnjudgedTrafficShowsItsErrors(t *testing.T) {
	for want, v := range map[string]*clusterpb.TrafficVerdict{
		"not judged (1 request)":                              {Requests: 1},
		"not judged (8 requests)":                             {Requests: 8, PreviousRequests: 5, PreviousErrors: 5},
		"not judged (8 of 8 requests failed; before: 5 of 5)": {Requests: 8, Errors: 8, PreviousRequests: 5, PreviousErrors: 5},
	} {
		v.Result = clusterpb.TrafficVerdict_RESULT_NOT_JUDGED
		if got := Traffic(v); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
