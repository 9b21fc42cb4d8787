// Package backupfile is the client's side of a backup's encryption: the flags that name
// keys and passphrases, and opening a file with them. Neither ever leaves the client.
package backupfile
