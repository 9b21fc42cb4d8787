// Package reaper deletes tasks that are no longer needed, and finalizes tasks whose status will
// never be reported again.
//
// A slot keeps its newest tasks up to the cluster's history limit, including the live task, so that users can inspect
// them after a failure. The newest task of a slot always stays, because it records the slot's restart count and whether
// restarts were given up. In a crash loop, the first crash and the task before it take the place of later ones, because
// their logs show the cause. For a job, the limit applies separately to each run in the job's history.
package reaper
