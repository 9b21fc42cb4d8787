// Package integration tests properties that span packages: the import rules, that every package is
// documented, and, in the subpackages, the whole cluster.
package integration
