//go:build !unix

package dataimport

import "os"

// isLocked returns false, because locks on Windows are mandatory: they make the copy fail.
func isLocked(*os.File) bool { return false }
