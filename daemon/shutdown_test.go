package daemon

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/internal/wait"
)

func TestHostIsShuttingDown(t *testing.T) {
	tests := map[string]struct {
		systemctl   string
		want, fails bool
	}{
		"running":             {"echo running", false, false},
		"degraded":            {"echo degraded; exit 1", false, false},
		"stopping":            {"echo stopping; exit 1", true, false},
		"systemd is offline":  {"echo offline; exit 1", false, false},
		"systemctl fails":     {"echo 'Failed to connect to bus' >&2; exit 1", false, true},
		"systemctl is killed": {"kill -9 $$", false, true},
		"the query fails":     {"echo unknown; exit 1", false, true},
		"there is no systemd": {"", false, false},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			t.Setenv("PATH", dir)
			if tt.systemctl != "" {
				if err := os.WriteFile(filepath.Join(dir, "systemctl"), []byte("#!/bin/sh\n"+tt.systemctl+"\n"), 0o700); err != nil {
					t.Fatal(err)
				}
			}
			if got, err := hostIsShuttingDown(t.Context()); got != tt.want || (err != nil) != tt.fails {
				t.Errorf("hostIsShuttingDown = %t, %v, want %t, error: %t", got, err, tt.want, tt.fails)
			}
		})
	}
}

func TestShutdownWithSlowOrFailingSystemd(t *testing.T) {
	for name, tt := range map[string]struct {
		latency                  time.Duration
		failures                 int
		down, evacuated, stopped bool
	}{
		"restart":                  {},
		"shutdown":                 {down: true, evacuated: true, stopped: true},
		"slow restart":             {latency: 20 * time.Second},
		"slow shutdown":            {latency: 20 * time.Second, down: true, evacuated: true, stopped: true},
		"restart after two errors": {failures: 2},
		"shutdown after an error":  {failures: 1, down: true, evacuated: true, stopped: true},
		"only errors":              {failures: 1000, evacuated: true},
		"no response":              {latency: time.Hour, evacuated: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var evacuated, stopped bool
				signaled, signal := context.WithCancel(t.Context())
				running, stop := shutdown{
					hostIsShuttingDown: func(ctx context.Context) (bool, error) {
						if tt.failures--; tt.failures >= 0 || !wait.Sleep(ctx, tt.latency) {
							return false, errors.New("no response")
						}
						return tt.down, nil
					},
					evacuate: func(ctx context.Context) error {
						evacuated = wait.Sleep(ctx, evacuationLimit-time.Second)
						return nil
					},
					stopStandalone: func(ctx context.Context) { stopped = wait.Sleep(ctx, time.Second) },
					log:            slog.New(slog.DiscardHandler),
				}.delay(signaled)
				defer stop()
				signal()
				<-running.Done()
				if evacuated != tt.evacuated || stopped != tt.stopped {
					t.Errorf("tasks evacuated: %t, standalone containers stopped: %t, want %t and %t", evacuated, stopped, tt.evacuated, tt.stopped)
				}
			})
		})
	}
}
