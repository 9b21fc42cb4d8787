// Package autoscale chooses the replica count of services that have a policy. It runs on the
// leader, with one loop for each such service:
//
//	measure.go     queries the nodes for the load (prometheus.go queries a server)
//	metric.go      the replica count that one metric requires
//	recommend.go   the replica count that all metrics require, within the limits
//	decide.go      how far to scale now: windows, step limits, rollouts
//	alarm.go       when to report that scaling cannot follow the load
//
// Everything except measuring is pure. The algorithm follows Kubernetes' HorizontalPodAutoscaler
// (pkg/controller/podautoscaler).
//
// Only decisions are replicated. Measurements and recommendations stay in the leader's memory. A stabilization window
// permits scaling only once the recommendation history spans the entire window. A leader change can therefore delay a
// decision by one window, but never makes the decision happen earlier.
package autoscale
