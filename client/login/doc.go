// Package login finds the credentials for an image's registry that "muster login", "docker login" or a
// similar tool stored in the client's Docker config file, so that users need not log in twice.
package login
