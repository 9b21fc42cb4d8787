// Package dashboard serves the web dashboard. It is a cluster client like any command: "muster
// dashboard" runs it on loopback, and a daemon runs it on --dashboard-addr.
//
// routes.go collects the routes of the packages below internal, each with its permission; guard.go enforces the
// permissions. DESIGN.md explains the defenses.
package dashboard
