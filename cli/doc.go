// Package cli implements muster's command line: the root command, its command groups and the
// behavior they share. Each group is a package, with one file per verb.
package cli
