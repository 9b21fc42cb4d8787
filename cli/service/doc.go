// Package service implements the service commands, one per file. Package edit has the flags that
// edit a spec, and package text has the output layouts for a service.
package service
