// Package pebble runs Pebble, Let's Encrypt's ACME server for tests, next to a cluster of real nodes.
package pebble
