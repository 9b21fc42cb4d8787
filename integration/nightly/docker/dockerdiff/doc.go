// Package dockerdiff sends the same Engine API requests to a muster node and to Debian 13's dockerd, and compares the
// responses field by field. "make nightly PARTS=docker/dockerdiff" runs it.
//
// # Requests
//
// testdata/requests.yaml has the requests, in the order in which they are sent. They have the shape of the requests of
// Terraform's Docker provider, Ansible's community.docker and dockerode. The type request describes the format. Both
// daemons are the only manager of a cluster, and get API version 1.45, which is the newest that dockerd 26.1 serves.
//
// # Comparison
//
// A response is a set of fields, such as "Spec.Mode.Replicated.Replicas", plus its "status". An absent field, null, an
// empty list and an empty object are four different values. An error has only a status, because muster has its own
// messages. IDs, times, counters and allocated addresses are replaced with placeholders, so only their kind is
// compared. An ID that a request has saved keeps its name, so references between objects are compared too.
//
// # Verdicts
//
// muster reports the version 28.3. testdata/docker28.yaml corrects the responses of 26.1 where moby's source shows
// that 28.3 responds differently.
//
// testdata/differences.yaml has the deliberate differences. Each entry quotes the list in docs/reference/engine-api.md.
// The test fails if a difference has no entry, if an entry matches no difference, or if the list lacks a quote. Never
// remove or weaken a request because muster fails it.
//
// To start only muster while you work on a difference, keep dockerd's responses in a file:
//
//	go test ./integration/nightly/docker/dockerdiff -recording /tmp/dockerd.json
package dockerdiff
