package human

import (
	"fmt"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Traffic describes the result of a rollout's traffic check, as in "not judged (3 requests)". It returns "" for nil.
func Traffic(v *clusterpb.TrafficVerdict) string {
	counts := fmt.Sprintf("%d of %d requests failed; before: %d of %d", v.GetErrors(), v.GetRequests(), v.GetPreviousErrors(), v.GetPreviousRequests())
	if v.GetRoute() != "" {
		counts = strings.TrimSuffix(v.GetRoute(), "/") + ": " + counts
	}
	// A 4xx status fails no update, but a rise by a tenth of the requests is worth knowing.
	share := func(part, all uint32) float64 { return float64(part) / float64(max(all, 1)) }
	if share(v.GetRejected(), v.GetRequests()) >= share(v.GetPreviousRejected(), v.GetPreviousRequests())+0.1 {
		counts += fmt.Sprintf("; but %d got a 4xx status, before: %d", v.GetRejected(), v.GetPreviousRejected())
	}
	switch v.GetResult() {
	case clusterpb.TrafficVerdict_RESULT_WARMING_UP, clusterpb.TrafficVerdict_RESULT_RETRYING:
		return "waiting for a warm-up (" + counts + ")"
	case clusterpb.TrafficVerdict_RESULT_PASSED:
		return "passed (" + counts + ")"
	case clusterpb.TrafficVerdict_RESULT_FAILED:
		return "failed (" + counts + ")"
	case clusterpb.TrafficVerdict_RESULT_NOT_JUDGED:
		if v.GetErrors() > 0 { // as when the previous version fails too
			return "not judged (" + counts + ")"
		}
		if v.GetRequests() == 1 {
			return "not judged (1 request)"
		}
		return fmt.Sprintf("not judged (%d requests)", v.GetRequests())
	default:
		return ""
	}
}
