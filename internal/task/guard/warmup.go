package guard

import (
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

const (
	// DefaultWarmUp is how long the errors of a new task are tolerated, unless its spec declares a longer start.
	DefaultWarmUp = 30 * time.Second
	// RetryPeriod is the time between two trials of a version that is warming up, and the longest wait for responses in one.
	RetryPeriod = 30 * time.Second
)

// WarmUp returns how long the errors of a service's new task are tolerated: the longest start period of its checks, and at
// least DefaultWarmUp.
func WarmUp(svc *clusterpb.Service) time.Duration {
	longest := DefaultWarmUp
	for _, c := range svc.GetSpec().GetTask().GetContainers() {
		longest = max(longest, c.GetHealth().GetStartPeriod().AsDuration(), c.GetReadiness().GetStartPeriod().AsDuration())
	}
	return longest
}

// MayMigrate reports whether a service has data, which a new version may be migrating while it responds with 502 or 503.
func MayMigrate(svc *clusterpb.Service) bool {
	return spec.HasWritableStorage(svc.GetSpec().GetTask()) || len(spec.AnonymousVolumes(svc)) > 0
}

// IsWarmingUp reports whether the traffic check has not yet decided if the first errors of a version are a warm-up.
func IsWarmingUp(v *clusterpb.TrafficVerdict) bool {
	return v.GetResult() == clusterpb.TrafficVerdict_RESULT_WARMING_UP || v.GetResult() == clusterpb.TrafficVerdict_RESULT_RETRYING
}
