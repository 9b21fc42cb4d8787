// Package slot groups the tasks of a service by slot and holds the per-slot rules that all
// orchestrators share: which task is out of date, which must leave its node, how a new task is
// built, and which slots are removed first when there are too many.
//
// A slot is a service's position for one serving task. It exists as long as at least one of its tasks is not marked for
// removal, and its number never changes. In a global service each node that the service runs on is a slot, numbered by
// the node's index. Code that uses slot numbers therefore works for both modes.
//
// Everything here is a pure function of the state.
package slot
