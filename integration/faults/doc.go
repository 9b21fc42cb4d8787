// Package faults is the fault injection suite. It applies random fault schedules to an in-process
// cluster while clients read and write, and checks that the responses are linearizable.
// integration/FAULTS.md describes how to run it, what it checks and what a seed determines.
package faults
