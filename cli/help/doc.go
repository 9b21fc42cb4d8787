// Package help formats command help: wrapped to the terminal width, with flags in groups.
package help
