// Package tasklog stores the logs of tasks. One logger process per node reads the pipes of all its
// tasks, timestamps every line and writes it to rotated files. A [Reader] reads the files back and
// can follow them while the task runs. The logger outlives the daemon, and the tasks outlive the
// logger; see DESIGN.md.
package tasklog
