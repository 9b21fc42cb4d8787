package worker

import "sync"

// latch is a channel that is closed once and stays closed.
type latch struct {
	closed chan struct{}
	set    func()
}

func newLatch() latch {
	c := make(chan struct{})
	return latch{closed: c, set: sync.OnceFunc(func() { close(c) })}
}
