// Package integration tests properties that span packages. A directory selects the tier of its tests, and the directory
// below it their area; see "Tests" in CONTRIBUTING.md.
//
//   - smoke has the main job on real nodes, for "make test".
//   - scenarios and scripts run on an in-process cluster with a fake clock, in CI.
//   - stories has CI's tests on real nodes.
//   - nightly has the other tests on real nodes, and the random fault schedules.
//   - rules checks the source and the documents, for "make lint".
//   - bench has the benchmarks.
//
// The other directories are libraries for these tests: cluster is the in-process cluster, nodes provides real nodes, and
// internal has the steps that several directories share.
package integration
