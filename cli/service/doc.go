// Package service implements the service commands, one per file. Package convert/edit has the flags that edit a spec,
// and package convert/text has the output layouts for a service.
package service
