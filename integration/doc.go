// Package integration tests properties that span packages. Most tests are scenarios on an in-process cluster. The other
// tests check the repository's source and manual, for example against the import rules. These source checks have the
// build constraint !race, because the race detector would only slow them down. The subpackages test real nodes and the
// command line.
package integration
