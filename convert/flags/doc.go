// Package flags defines the kinds of values that flags accept. A kind parses a value, and its error
// describes the allowed values. The command line parser adds the flag's name and the value. All
// parsing happens before any call to the cluster.
//
// The syntax is here and not in package cli, because the dashboard and the Compose converter also parse it.
package flags
