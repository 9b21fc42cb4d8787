// Package logmerge merges log lines from many sources in time order. The sources are the tasks of a
// node, or the nodes that a manager queried.
//
// Each source delivers its own lines in order. Once every source has a line or has ended, the next
// line is therefore the earliest of their first lines. A follower cannot wait for that, because a
// source may be idle for hours. A [Merge] with a window waits only that long for an idle source,
// and holds a line until it is that old.
package logmerge
