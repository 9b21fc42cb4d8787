package kube

import "io/fs"

// keepOwner does nothing, because a new file inherits its directory's ACL.
func keepOwner(string, fs.FileInfo) error { return nil }
