// Package progress follows a service until it has converged, that is, until the desired state is
// running and stable, or until the rollout has ended in another way. Tracker.Look, which is pure,
// evaluates a view of the service. Follow feeds it views from the cluster and draws its reports.
package progress
