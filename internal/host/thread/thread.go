// Package thread runs code that permanently changes its operating system thread, such as the
// thread's mount namespace or credentials.
package thread

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// Disposable calls f on a thread that exits when f returns.
func Disposable(f func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() != unix.Getpid() {
			done <- f()
			return
		}
		// This is the main thread, which f must not change: it never exits, and /proc/self describes it. Keep it locked
		// here, so that the recursive call runs f on another thread.
		defer runtime.UnlockOSThread()
		done <- Disposable(f)
	}()
	return <-done
}
