package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/muster/muster/integration/healthy"
	"github.com/muster/muster/internal/wait"
)

// connect opens and closes a connection to each address.
func connect(ctx context.Context, addresses []string) error {
	dialer := net.Dialer{Timeout: 3 * time.Second}
	for _, address := range addresses {
		conn, err := dialer.DialContext(ctx, "tcp", address)
		if err != nil {
			return err
		}
		conn.Close()
	}
	return nil
}

func pollPeers(ctx context.Context, peers []string) {
	for len(peers) > 0 && wait.Sleep(ctx, time.Second) {
		if err := connect(ctx, peers); err != nil {
			fmt.Fprintln(os.Stderr, "healthyserver: retrying:", err)
		}
	}
}

// awaitSchema reports whether the migration has finished before the stop signal.
func awaitSchema(ctx context.Context) bool {
	for wait.Sleep(ctx, time.Second) {
		if _, err := os.Stat(healthy.SchemaFile); err == nil {
			return true
		}
	}
	return false
}

// expire returns the program's result at the end of its lifetime.
func expire(version healthy.Version) error {
	switch {
	case version.Death == healthy.Crash:
		return errors.New("crashed")
	case version.Death == healthy.OutOfMemory:
		return fmt.Errorf("survived the use of %d bytes", len(bytes.Repeat([]byte{1}, 512<<20)))
	case version.Migrates:
		return os.WriteFile(healthy.SchemaFile, nil, 0o600)
	}
	return nil
}
