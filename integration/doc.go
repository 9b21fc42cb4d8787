// Package integration tests properties that span packages. Most tests are scenarios on an in-process cluster. The
// others check the repository's source and manual, such as the import rules. Those have the build constraint !race,
// because the race detector would only slow them down. The subpackages test real nodes and the command line.
package integration
