// Package stories holds tests on real nodes: network namespaces with a daemon,
// a containerd and an address each, real images, a real kernel. A story reads
// like the incident that it prevents.
//
// Each story has a rack of its own and mostly waits, so they run in parallel, but
// for those that keep the cores busy on purpose.
package stories
