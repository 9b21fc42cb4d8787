// Package testcontainers uses the Engine API through testcontainers-go. It is a separate module, so that muster
// does not depend on that library. The Makefile compiles its tests, and TestStandaloneClients in
// integration/nightly/docker runs them on a node.
package testcontainers
