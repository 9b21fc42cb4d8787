// Package upgrade upgrades clusters of real nodes while clients send requests.
package upgrade
