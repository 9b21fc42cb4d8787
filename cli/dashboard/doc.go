// Package dashboard serves the web dashboard. It is a client of the cluster like any
// command: "muster dashboard" runs it on loopback, a daemon on --dashboard-addr.
//
// routes.go lists all that it serves and the role each route needs; guard.go enforces
// that. The pages are in package view. DESIGN.md explains the defences.
package dashboard
