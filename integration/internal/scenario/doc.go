// Package scenario has the steps and checks that in-process scenarios of several areas share. A helper that one area
// uses stays beside its tests.
package scenario
