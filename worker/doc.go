// Package worker is the node agent. It reconciles a node with the desired state that managers send,
// and reports the result.
//
// [Worker.Run] composes the parts: a session with the leader (dispatcher/agent), one controller per task (worker/task),
// the state that persists across restarts (worker/state), the queue of status reports (worker/report), and the desired
// state of the mesh in this node's kernel. Containers keep running when the worker itself is stopped, and when no
// manager responds. DESIGN.md describes the behavior in each case.
package worker
