package containerd

import (
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"
)

// A signal interrupts poll(2), even with a zero timeout. The interruption must not look like an exit, or the worker
// would kill a running task.
func TestSignalIsNotAnExit(t *testing.T) {
	self := newExitWatcher(uint32(os.Getpid()))
	if self.fd < 0 {
		t.Skip("needs pidfd_open")
	}
	defer self.close()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var (
		thread  = unix.Gettid()
		sent    atomic.Int64
		sending sync.WaitGroup
	)
	const signals = 20_000
	defer sending.Wait()
	sending.Go(func() {
		for sent.Add(1) < signals {
			_ = unix.Tgkill(os.Getpid(), thread, unix.SIGURG) // the Go runtime preempts with this signal
		}
	})
	for sent.Load() < signals {
		if !self.isAlive() {
			t.Fatal("a running process is reported as exited")
		}
	}
}
