// Package logmerge merges log lines from many sources in time order. The sources are the tasks of a
// node, or the nodes that a manager queried.
//
// Each source delivers its own lines in order. Once every source has a line or has ended, the merge can therefore
// compare the first line of each source and emit the earliest. When logs are followed, the merge cannot wait for
// every source, because a source may be idle for hours. For this case, a [Merge] can have a time window. The merge
// waits at most that long for an idle source, and meanwhile holds back lines that are younger than the window.
package logmerge
