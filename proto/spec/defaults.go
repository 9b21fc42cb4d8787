package spec

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Defaults for unset fields. They match Docker's wherever Docker has one.
const (
	DefaultStopGracePeriod     = 10 * time.Second
	DefaultDrainTimeout        = 10 * time.Second
	DefaultRestartDelay        = 5 * time.Second
	DefaultRestartMaxDelay     = 5 * time.Minute
	DefaultMonitor             = 5 * time.Second
	DefaultHealthInterval      = 30 * time.Second
	DefaultHealthTimeout       = 30 * time.Second
	DefaultHealthStartInterval = 5 * time.Second
	DefaultHealthRetries       = 3
	DefaultProgressDeadline    = 10 * time.Minute
	DefaultParallelism         = 1
	DefaultHistoryLimit        = 5
	DefaultHeartbeatPeriod     = time.Second
	DefaultCertExpiry          = 90 * 24 * time.Hour
	DefaultDataPathPort        = 4789
	DefaultControlPort         = 2377
	DefaultGossipPort          = 7946
)

// Defaults for unset fields of a readiness check.
const (
	DefaultReadinessInterval      = 5 * time.Second
	DefaultReadinessTimeout       = 5 * time.Second
	DefaultReadinessStartPeriod   = 30 * time.Second
	DefaultReadinessStartInterval = time.Second
)

// HeartbeatLease is the number of heartbeat periods that a node may miss.
const HeartbeatLease = 3

func or(d *durationpb.Duration, unset time.Duration) time.Duration {
	if d == nil {
		return unset
	}
	return d.AsDuration()
}

// StopGracePeriod is the wait between the stop signal and the kill.
func StopGracePeriod(c *clusterpb.ContainerSpec) time.Duration {
	return or(c.GetStopGracePeriod(), DefaultStopGracePeriod)
}

// DrainTimeout limits how long established connections may continue before the stop signal.
func DrainTimeout(c *clusterpb.ContainerSpec) time.Duration {
	return or(c.GetDrainTimeout(), DefaultDrainTimeout)
}

// Checks reports whether h defines a check to run.
func Checks(h *clusterpb.HealthCheck) bool {
	if isNetworkCheck(h) {
		return true
	}
	return len(h.GetTest()) > 0 && h.GetTest()[0] != "NONE"
}

// RestartDelay is the delay before the first of consecutive restarts.
func RestartDelay(r *clusterpb.RestartPolicy) time.Duration {
	return or(r.GetDelay(), DefaultRestartDelay)
}

// RestartMaxDelay caps the doubling of the restart delay.
func RestartMaxDelay(r *clusterpb.RestartPolicy) time.Duration {
	return max(RestartDelay(r), or(r.GetMaxDelay(), DefaultRestartMaxDelay))
}

// Parallelism is the number of slots that are updated at a time. 0 means all slots.
func Parallelism(u *clusterpb.UpdateConfig) uint32 {
	if u == nil || u.Parallelism == nil {
		return DefaultParallelism
	}
	return u.GetParallelism()
}

// defaultWaitMonitor replaces DefaultMonitor with the failure action "wait", which Kubernetes workloads use. Kubernetes
// has no such period, so this one only covers a crash at startup.
const defaultWaitMonitor = 2 * time.Second

// Monitor returns how long a task is watched after it starts running. A failure in that period counts against
// the rollout.
func Monitor(u *clusterpb.UpdateConfig) time.Duration {
	if u.GetFailureAction() == clusterpb.UpdateConfig_FAILURE_ACTION_WAIT {
		return or(u.GetMonitor(), defaultWaitMonitor)
	}
	return or(u.GetMonitor(), DefaultMonitor)
}

// ProgressDeadline is how long a slot's new task may take to reach the running state.
func ProgressDeadline(u *clusterpb.UpdateConfig) time.Duration {
	return or(u.GetProgressDeadline(), DefaultProgressDeadline)
}

// PreemptionBudget returns the maximum number of replicas that preemption may leave unavailable, and
// whether the service sets such a limit.
func PreemptionBudget(s *clusterpb.ServiceSpec) (replicas uint32, limited bool) {
	return s.GetPreemptionBudget(), s != nil && s.PreemptionBudget != nil
}

// HistoryLimit is the number of tasks retained per slot. A negative limit retains all.
func HistoryLimit(c *clusterpb.ClusterSpec) int32 {
	if c == nil || c.TaskHistoryLimit == nil {
		return DefaultHistoryLimit
	}
	return c.GetTaskHistoryLimit()
}

// HeartbeatPeriod is the interval between a node's heartbeats.
func HeartbeatPeriod(c *clusterpb.ClusterSpec) time.Duration {
	return or(c.GetHeartbeatPeriod(), DefaultHeartbeatPeriod)
}

// LongestCertExpiry returns the longest validity of any certificate in the cluster. It can exceed the current
// setting, because some certificates may have been issued before the setting was lowered. An external CA chooses
// the validity itself, so its certificates are assumed to last a century.
func LongestCertExpiry(c *clusterpb.Cluster) time.Duration {
	if len(c.GetSpec().GetExternalCas()) > 0 {
		return 100 * 365 * 24 * time.Hour
	}
	return max(c.GetLongestCertExpiry().AsDuration(), CertExpiry(c.GetSpec()))
}

// CertExpiry is how long a node's certificate is valid.
func CertExpiry(c *clusterpb.ClusterSpec) time.Duration {
	return or(c.GetCertExpiry(), DefaultCertExpiry)
}
