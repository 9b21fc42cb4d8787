// Package stories contains scenario tests on real nodes, with real images and a real kernel. Each
// node is a network namespace with its own daemon, containerd and address. Each test reads like the
// incident that it prevents.
//
// Each test has its own hosts and network (a nodes.Rack) and mostly waits, so the tests run in parallel, except those
// that deliberately keep the CPU busy.
package stories
