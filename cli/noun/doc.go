// Package noun implements the behavior that the commands of all object kinds share: listing, inspecting and removing.
// Each kind supplies its own functions to read, name and format its objects.
package noun
