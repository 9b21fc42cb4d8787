// Package kubediff runs the same manifests and actions on a muster node and on a real Kubernetes 1.34 node, and compares
// what applications and clients see. "make nightly PARTS=kubernetes/kubediff" runs all cases. To run some cases:
//
//	go test -v ./integration/nightly/kubernetes/kubediff -cases 'job-|cron-'
//
// # Selection
//
// The cases in testdata/conformance were chosen from the titles of Kubernetes' conformance list, before any of them ran
// on muster. They are not the conformance tests, and passing them is no certification. They cover the titles of
// sig-node, sig-storage, sig-apps and ServiceAccounts, up to release 1.34, that are about a pod, its volumes, a Job,
// CronJob, Deployment, StatefulSet or DaemonSet. Titles that vary the values of one setting share a case. The rule
// excludes titles that
//
//   - are about another kind, such as a bare ReplicaSet, ReplicationController, PodDisruptionBudget, RuntimeClass,
//     PersistentVolume, Lease, TokenReview or a CSI object, or about OIDC discovery;
//   - only store, list or validate objects (see TestKubeDifferential in the parent directory), or select a transport;
//   - write a status, which is the job of a controller;
//   - need a second node, or taint the only one.
//
// The reference has neither kube-proxy nor DNS, so no case sends traffic to a Service.
//
// The cases in testdata/regressions were written for known faults of muster, and are therefore counted separately.
//
// # Verdicts
//
// A case matches if all its steps succeed on both sides and record the same text. A step that fails, times out or finds
// nothing to record on the reference is an error in the case. testdata/differences.yaml gives the reason for each case
// that does not match. The test fails if that list is wrong in either direction, or if less than 95% of a group match.
// Never remove or weaken a case because muster fails it.
//
// # Format
//
// A case has objects, in the shorthand of the type object, and steps, which session.step describes. It runs in a
// namespace of its own. The objects that no step creates are created first, in order. A case without steps runs pod/app
// once and records its log. Containers can call the scripts in testdata/bin.
package kubediff
