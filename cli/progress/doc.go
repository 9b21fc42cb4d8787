// Package progress follows a service until it has converged, that is, until the desired state is running and stable, or
// until the rollout has ended in another way. Follow receives views (snapshots of the service and its tasks) from the
// cluster. A converge.Tracker evaluates each view without side effects, and Follow draws the tracker's reports.
package progress
