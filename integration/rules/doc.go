// Package rules checks the repository's source, documents and layout, for example against the import rules. "make lint"
// runs it.
package rules
