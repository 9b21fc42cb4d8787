// Package file implements the secret and config commands. Each verb has one source file and behaves
// the same for both.
package file
