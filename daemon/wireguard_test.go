package daemon

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// TestMain also acts as a fake WireGuard subprocess.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == WireguardCommand {
		time.Sleep(time.Minute)
		return
	}
	os.Exit(m.Run())
}

// TestWireguardRunsOnlyWhileNeeded checks that the process runs only while it is needed.
func TestWireguardRunsOnlyWhileNeeded(t *testing.T) {
	dir := t.TempDir()
	e := newEncryption(Config{StateDir: dir, RunDir: filepath.Join(dir, "run")}, slog.New(slog.NewTextHandler(t.Output(), nil)))
	done := make(chan error, 1)
	go func() { done <- e.run(t.Context()) }()
	t.Cleanup(func() {
		if err := errors.Join(<-done, e.stop(context.Background())); err != nil {
			t.Error(err)
		}
	})
	isRunning := func() bool {
		_, err := os.Stat(filepath.Join(dir, "wireguard.pid"))
		return !errors.Is(err, fs.ErrNotExist)
	}
	for range 2 {
		e.serve(true)
		for until := time.Now().Add(10 * time.Second); !isRunning(); time.Sleep(time.Millisecond) {
			if time.Now().After(until) {
				t.Fatal("WireGuard did not start")
			}
		}
		// Send three values. The last is received only after the first has been handled.
		for range 3 {
			select {
			case e.needed <- false:
			case <-time.After(10 * time.Second):
				t.Fatal("timed out requesting WireGuard to stop")
			}
		}
		if isRunning() {
			t.Fatal("WireGuard is still running")
		}
	}
}
