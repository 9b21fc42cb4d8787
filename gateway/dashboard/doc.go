// Package dashboard serves the web dashboard. It is a cluster client like any command: "muster
// dashboard" runs it on loopback, and a daemon runs it on --dashboard-addr.
//
// routes.go lists every route and the role it requires; guard.go enforces the roles. The pages are
// in package view. DESIGN.md explains the defenses.
package dashboard
