// Package manager is the control plane of a voting node.
//
// Every manager stores the replicated state and accepts every call. The leader also runs the
// controllers that [controllers] lists, the dispatcher that workers connect to, and the user-facing
// services. The other managers forward calls to the leader. Leadership is represented by a context: when that context
// is canceled, all leader-only components stop.
package manager
