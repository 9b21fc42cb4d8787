// Package template expands Docker's per-task templates in a service spec, such as
// {{.Node.Hostname}} and {{.Task.Slot}}.
//
// The syntax is text/template without variables, loops, definitions and formatting. Those constructs could produce
// large output or never terminate. The remaining constructs can be validated before a task is created: fields,
// strings, numbers, if and else, comparisons, and the functions "join", "index", "len", "and", "or" and "not".
package template
