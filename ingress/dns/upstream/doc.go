// Package upstream forwards non-cluster queries to the node's DNS servers or to a task's own. It
// caches responses for their TTL and fails over to the next server if one does not respond. It
// limits concurrent queries, in total and per task.
package upstream
