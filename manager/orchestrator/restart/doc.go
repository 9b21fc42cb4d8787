// Package restart decides what happens after a task exits on its own, and starts replacements when
// they are due.
//
// [Decide] is the restart policy: whether the slot gets another task, after which delay, and why.
// The delay doubles with each consecutive restart, up to a maximum, and resets once a task stays
// up. All inputs of the policy are in the slot's tasks, so a new leader continues with the same delays.
//
// A replacement is created immediately with desired state READY, so that its image is pulled and its container is
// created by the end of the delay. If the previous task could not be prepared, the desired state is PENDING instead,
// so that no node retries before the delay ends. [Controller] raises the desired state to RUNNING after start_after.
// If the task's hold field is set, the controller also waits until the predecessor has stopped, regardless of the
// length of the predecessor's grace period. It does not wait for a stateless predecessor whose node is down.
package restart
