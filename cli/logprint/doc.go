// Package logprint prints task logs line by line, each prefixed with its origin, as "service logs"
// does.
package logprint
