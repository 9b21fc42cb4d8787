package cluster

import "time"

// fence connects one run of a daemon to the deadlines in the node's kernel.
type fence struct {
	kernel *Kernel
	dead   <-chan struct{}
}

// Set implements worker.Fence.
func (f fence) Set(taskID string, until time.Time) error {
	f.edit(func() { f.kernel.deadlines[taskID] = until })
	return nil
}

// Remove implements worker.Fence.
func (f fence) Remove(taskID string) error {
	f.edit(func() { delete(f.kernel.deadlines, taskID) })
	return nil
}

func (f fence) edit(change func()) {
	f.kernel.mu.Lock()
	defer f.kernel.mu.Unlock()
	select {
	case <-f.dead:
	default:
		change()
	}
}

// dropFences models a reboot, which destroys the network namespaces of tasks.
func (k *Kernel) dropFences() {
	k.mu.Lock()
	defer k.mu.Unlock()
	clear(k.deadlines)
}

// Fenced reports whether a node's kernel drops the packets of a task, because the lease of its volume has expired.
func Fenced(n *Node, taskID string) bool {
	n.Kernel.mu.Lock()
	defer n.Kernel.mu.Unlock()
	until, ok := n.Kernel.deadlines[taskID]
	return ok && !time.Now().Before(until)
}
