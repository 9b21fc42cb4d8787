// Package noun implements the behavior that the commands of all object kinds share: listing,
// inspecting, removing, and updating an object that others may update concurrently. Each kind
// supplies its own functions to read, name and format its objects.
package noun
