// Command healthyserver behaves like the [healthy.Version] in its environment.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"github.com/muster/muster/integration/healthy"
)

func main() {
	if len(os.Args) > 1 && os.Args[1] == healthy.CheckArgument {
		return
	}
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "healthyserver:", err)
		os.Exit(1)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	var version healthy.Version
	if err := json.Unmarshal([]byte(os.Getenv(healthy.VersionVariable)), &version); err != nil {
		return fmt.Errorf("%s: %w", healthy.VersionVariable, err)
	}
	secret, err := os.ReadFile(healthy.SecretFile)
	if err != nil {
		return err
	}
	if err := writeData(); err != nil {
		return err
	}
	if version.AwaitsSchema && !awaitSchema(ctx) {
		return nil
	}
	go pollPeers(ctx, version.Peers)
	failed := make(chan error)
	for _, listener := range version.Listeners {
		s := server{listener, healthy.Identity(os.Getenv(healthy.NumberVariable), string(secret))}
		go func() { failed <- s.serve() }()
	}
	var expired <-chan time.Time
	if version.Lifetime > 0 {
		expired = time.After(version.Lifetime)
	}
	select {
	case err := <-failed:
		return err
	case <-expired:
		return expire(version)
	case <-ctx.Done():
		time.Sleep(version.Shutdown)
	}
	return nil
}

// writeData writes to the volume, if there is one. Muster treats a start on an empty volume as the first.
func writeData() error {
	err := os.WriteFile(filepath.Join(healthy.DataDir, "data"), []byte("data"), 0o600)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// acquireLock waits until this replica holds the lock. The descriptor stays open until the program exits.
var acquireLock = sync.OnceValue(func() error {
	fd, err := unix.Open(healthy.LockDir, unix.O_RDONLY, 0)
	if err != nil {
		return fmt.Errorf("open %s: %w", healthy.LockDir, err)
	}
	return unix.Flock(fd, unix.LOCK_EX)
})

// server serves one port.
type server struct {
	healthy.Listener
	identity string
}

func (s server) address() string {
	if s.Loopback {
		return "127.0.0.1:" + strconv.Itoa(s.Port)
	}
	return ":" + strconv.Itoa(s.Port)
}

// serve returns only after an error.
func (s server) serve() error {
	time.Sleep(s.Delay)
	if s.Locked {
		if err := acquireLock(); err != nil {
			return err
		}
	}
	if s.Protocol == healthy.UDP {
		return s.serveUDP()
	}
	listener, err := net.Listen("tcp", s.address())
	if err != nil {
		return err
	}
	switch s.Protocol {
	case healthy.TCP:
		return s.serveTCP(listener)
	case healthy.GRPC:
		return s.serveGRPC(listener)
	default:
		return s.serveHTTP(listener)
	}
}

func (s server) serveUDP() error {
	conn, err := net.ListenPacket("udp", s.address())
	if err != nil {
		return err
	}
	for {
		_, client, err := conn.ReadFrom(make([]byte, 1))
		if err != nil {
			return err
		}
		_, _ = conn.WriteTo([]byte(s.identity+"\n"), client) // the client reports a lost response
	}
}

func (s server) serveTCP(listener net.Listener) error {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		fmt.Fprintln(conn, s.identity)
		conn.Close()
	}
}

func (s server) serveGRPC(listener net.Listener) error {
	rpc := grpc.NewServer()
	grpc_health_v1.RegisterHealthServer(rpc, healthService{health.NewServer(), s.identity})
	return rpc.Serve(listener)
}

// healthService adds the identity to the responses of the standard service.
type healthService struct {
	*health.Server
	identity string
}

func (h healthService) Check(
	ctx context.Context, request *grpc_health_v1.HealthCheckRequest,
) (*grpc_health_v1.HealthCheckResponse, error) {
	if err := grpc.SetHeader(ctx, metadata.Pairs(healthy.IdentityHeader, h.identity)); err != nil {
		return nil, err
	}
	return h.Server.Check(ctx, request)
}
