// Package node assembles a node from its components: the control port with its TLS and
// authorization, the manager on its replicated store, the worker, the data plane, gossip and
// certificate renewal. It bootstraps, joins, resumes and leaves a cluster.
//
// No other package assembles a node. The dependencies are injected through [Config]: a network to
// listen and dial on, a host that runs containers, gossip and a place to store state. The daemon
// passes real implementations; integration/cluster passes fakes that run on a fake clock.
package node
