// Package autoscale chooses the number of replicas of services that have a policy. It
// runs on the leader, with one loop for each such service:
//
//	measure.go     asks the nodes, and prometheus.go a server, for the load
//	metric.go      how many replicas one metric calls for
//	recommend.go   how many all of them call for, within the bounds
//	decide.go      how far to follow that now: windows, step limits, rollouts
//	alarm.go       when to report that the load cannot be followed
//
// All but measuring is pure. The rule is that of Kubernetes' HorizontalPodAutoscaler
// (pkg/controller/podautoscaler).
//
// Only decisions are replicated. Measurements and recommendations are in the leader's
// memory, and a window counts only once they cover all of it. So a change of leader can
// delay a decision by a window, but never brings one forward.
package autoscale
