// Package pack builds container images locally, without a registry, from the host's Debian or
// Ubuntu packages or from a Go program in this repository. An image is a docker-archive, the format
// that `muster image load` accepts. The same definition and the same packages produce the same
// bytes, and packed images are cached.
//
// It needs root (for apt-get and file ownership) and dpkg.
package pack
