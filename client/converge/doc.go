// Package converge decides, from successive views of a service, whether it has reached its desired
// state or how its rollout has ended. [Tracker] is pure: the caller passes the views and the time.
package converge
