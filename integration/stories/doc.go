// Package stories contains CI's tests on real nodes, by area, with real images and a real kernel. Each
// node is a network namespace with its own daemon, containerd and address. Each test reads like the
// incident that it prevents.
//
// A story is here, and not in integration/nightly, if its failure would mean dropped requests, two writers, lost data, a
// failed upgrade or a breached access rule, or if it is the broadest test of its interface.
//
// Each test has its own hosts and network (a nodes.Rack) and mostly waits, so the tests run in parallel, except those
// that deliberately keep the CPU busy.
package stories
