// Package suspicion applies faults to one real node, the victim, and checks that a node that is marked down by mistake
// costs no requests. A [Cluster] runs one [Row] after another, while clients send requests to every node's published
// ports, routes and health URL, and a task on the victim calls a service by its name and by its VIP.
//
// A row fails if it breaks one of these rules:
//
//   - "wrong answer": No response comes from another service. The victim serves no old version later than 10 s after
//     the other nodes have stopped serving it.
//   - "after the repair": No request fails that starts later than 2 s after the repair.
//   - "serve or refuse": From 10 s after the start of the fault, a node that clients can reach responds correctly or
//     refuses within 1 s. It refuses a service that another node serves only while its health URL fails.
//   - "keep serving": The other nodes serve from 10 s after the start of the fault. A victim whose link is up serves
//     throughout. The other nodes may refuse the victim's single replica until its successor serves.
//   - "successor first": The single replica stops only after its successor has served.
//   - "no traffic to a dead node": After a power loss, only requests of the first seconds hang.
//
// After each row, every service must return to its number of replicas. Without a [Change], the other nodes must still
// run the tasks that they ran before, unless a sole manager was cut off until it had replaced them.
package suspicion
