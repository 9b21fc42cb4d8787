// Package task lists tasks, for "service ps", "stack ps" and "node ps".
package task
