// Package command provides only the code that every command needs: the command's environment (Env),
// the cluster connection, argument validation, and the single mapping from errors to messages and
// exit statuses.
package command
