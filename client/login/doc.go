// Package login finds the credentials for an image's registry in the client's Docker config file. "muster login",
// "docker login" and similar tools all write to that file, so users need not log in twice.
package login
