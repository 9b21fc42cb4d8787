// Package install contains the install script, the systemd unit and the host configuration. The client needs them to
// pack its own programs as a release.
package install

import "embed"

// Files holds the files with their placeholders, such as @VERSION@.
//
//go:embed install.sh muster.service etc
var Files embed.FS
