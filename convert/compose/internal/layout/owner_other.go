//go:build !unix

package layout

// ownersDiffer returns false, because the client does not see the owners that containers set.
func ownersDiffer(_, _ string) bool { return false }
