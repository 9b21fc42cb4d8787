// Package scale measures how the control plane's cost grows with the number of nodes, services and tasks.
package scale
