// Package command provides only the code that every command needs: the command's environment (Env),
// which connects through package client, argument validation, and the single mapping from errors to
// messages and exit statuses.
package command
