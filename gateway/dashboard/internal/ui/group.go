package ui

import (
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"sync/atomic"
)

// Group loads the parts of a page concurrently. Unlike [sync.WaitGroup], it passes a panic to the goroutine of the
// request. The panic then ends only that request instead of the daemon. The zero value is ready to use.
type Group struct {
	running  sync.WaitGroup
	panicked atomic.Pointer[string]
}

// Go calls load in a new goroutine.
func (g *Group) Go(load func()) {
	g.running.Go(func() {
		defer func() {
			if cause := recover(); cause != nil {
				g.panicked.CompareAndSwap(nil, new(fmt.Sprintf("%v\n%s", cause, debug.Stack())))
			}
		}()
		load()
	})
}

// Wait waits for all calls. It panics if one of them has panicked.
func (g *Group) Wait() {
	g.running.Wait()
	if cause := g.panicked.Load(); cause != nil {
		panic(*cause)
	}
}

// Background calls work in a goroutine that no request waits for. It logs a panic, which would otherwise end the daemon.
// work must therefore release its resources with defer.
func Background(log *slog.Logger, work func()) {
	go func() {
		defer func() {
			if cause := recover(); cause != nil {
				log.Error("background call panicked", "panic", cause, "stack", string(debug.Stack()))
			}
		}()
		work()
	}()
}
