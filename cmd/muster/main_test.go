package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// asMuster is the variable that makes the test binary run as muster.
const asMuster = "MUSTER_TEST_AS_MUSTER"

func TestMain(m *testing.M) {
	if os.Getenv(asMuster) != "" {
		os.Exit(run())
	}
	os.Exit(m.Run())
}

// TestSecondSignalExits makes the client read variables from a pipe that stays open and empty.
func TestSecondSignalExits(t *testing.T) {
	for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM} {
		t.Run(signal.String(), func(t *testing.T) {
			pipe := filepath.Join(t.TempDir(), "variables")
			if err := syscall.Mkfifo(pipe, 0o600); err != nil {
				t.Fatal(err)
			}
			client := exec.CommandContext(t.Context(), os.Args[0], "service", "create", "--env-file", pipe, "nginx")
			client.Env = append(os.Environ(), asMuster+"=1")
			if err := client.Start(); err != nil {
				t.Fatal(err)
			}
			done := make(chan error, 1)
			go func() { done <- client.Wait() }()
			// This returns once the client has opened the pipe too.
			writer, err := os.OpenFile(pipe, os.O_WRONLY, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer writer.Close()
			for range 2 {
				if err := client.Process.Signal(signal); err != nil {
					t.Fatal(err)
				}
				select {
				case err = <-done:
				case <-time.After(time.Second): // the first signal only cancels the context
				}
			}
			if err == nil {
				err = <-done
			}
			var status *exec.ExitError
			if !errors.As(err, &status) || status.Sys().(syscall.WaitStatus).Signal() != signal {
				t.Errorf("the client exited with %v, want termination by %v", err, signal)
			}
		})
	}
}
