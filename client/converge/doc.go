// Package converge evaluates successive views (snapshots) of a service and its tasks. It determines whether the service
// has reached its desired state, or how the rollout has ended. [Tracker] is pure: the caller passes the views and the
// time.
package converge
