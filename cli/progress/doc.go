// Package progress follows a service until it has converged, that is, until the desired state is running and stable, or
// until the rollout has ended in another way. Tracker.Look, which is pure, evaluates a view of the service. Follow
// passes views from the cluster to the tracker, and draws the tracker's reports.
package progress
