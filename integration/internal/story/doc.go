// Package story has the steps and checks that tests on real nodes share across areas or tiers. A helper that one
// package uses stays beside its tests.
package story
