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
	ended := make(chan error, 1)
	go func() { ended <- e.run(t.Context()) }()
	t.Cleanup(func() {
		if err := errors.Join(<-ended, e.stop(context.Background())); err != nil {
			t.Error(err)
		}
	})
	runs := func() bool {
		_, err := os.Stat(filepath.Join(dir, "wireguard.pid"))
		return !errors.Is(err, fs.ErrNotExist)
	}
	for range 2 {
		e.serve(true)
		for until := time.Now().Add(10 * time.Second); !runs(); time.Sleep(time.Millisecond) {
			if time.Now().After(until) {
				t.Fatal("WireGuard did not start")
			}
		}
		for range 3 { // the last value is received only after the first was handled
			select {
			case e.needed <- false:
			case <-time.After(10 * time.Second):
				t.Fatal("timed out requesting WireGuard to stop")
			}
		}
		if runs() {
			t.Fatal("WireGuard is still running")
		}
	}
}
