// Package twins tests the guards of a rollout against their absence. It runs each workload of integration/healthy twice
// on one cluster of real nodes: with default settings, and as a twin whose guards are off. Both go through an update, a
// restart, scaling, a drain, a secret rotation and a rollback to the first version, while clients probe each endpoint.
//
// The two do not roll in lockstep, so the test compares each operation as a whole:
//
//   - The operation succeeds for both. A failure of the twin is a mistake in the table, or a fault outside the guards.
//   - Afterwards, each endpoint responds several times in a row with the expected version and secret.
//   - At each endpoint, the longest outage of the guarded workload exceeds that of the twin by at most 7 s.
//
// The drain moves the tasks of all workloads at once. Its tolerance therefore includes the application's start time, and
// the outage of a workload that sets stop-first is not compared.
//
// [CompareReleases] runs only the update, for stacks of several services, and includes bad releases.
//
// MUSTER_WORKLOADS selects the workloads whose names match a regular expression.
package twins
