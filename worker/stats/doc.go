// Package stats measures what the tasks of a node use, keeps an hour of it in memory,
// and answers stats.v1.StatsService.
//
// Tasks are measured every usage.Period and whenever somebody asks, so an answer is
// never older than half a second. Only one measurement per period goes into the history.
// Times are kept by the monotonic clock: setting the node's clock distorts no rate.
package stats
