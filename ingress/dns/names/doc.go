// Package names resolves service names for the tasks of a node. It is pure: a [Table] is immutable,
// an [Update] produces a new one, and an answer depends only on the table, the client and the
// question.
package names
