// Package thread runs code that changes its operating system thread for good, such as
// its mount namespace or its credentials.
package thread

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// Disposable calls f on a thread that ends when f returns.
func Disposable(f func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() != unix.Getpid() {
			done <- f()
			return
		}
		// The main thread never ends, and /proc/self describes it. While it is locked
		// here, the next goroutine gets another one.
		defer runtime.UnlockOSThread()
		done <- Disposable(f)
	}()
	return <-done
}
