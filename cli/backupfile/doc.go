// Package backupfile implements client-side backup encryption: the flags for keys and passphrases,
// and file decryption. Private keys and passphrases never leave the client.
package backupfile
