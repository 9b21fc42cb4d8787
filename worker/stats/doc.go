// Package stats measures the resource usage of a node's tasks, keeps an hour of history in memory,
// and serves stats.v1.StatsService.
//
// Tasks are measured every usage.Period and on each request, so a response is never more than half
// a second old. Only one measurement per period goes into the history. Times use the monotonic
// clock, so setting the node's clock does not distort rates.
//
// The periodic measurements are also summed by service, for the samples that the node keeps for a week.
package stats
