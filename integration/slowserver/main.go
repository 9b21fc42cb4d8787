// Command slowserver is a web server that is slow to start and slow to stop, for rollout tests. It
// listens after a delay and becomes healthy after another. On SIGTERM it keeps serving for a while
// before it exits. It also responds to UDP, and echoes WebSocket messages at /echo.
//
// Environment: START_DELAY (default 1s) until it listens, HEALTH_DELAY (default 1s) until /health
// returns 200, STOP_DELAY (default 1s) between SIGTERM and exit, ANSWER_DELAY (default 20ms) for
// each request, FAIL=1 to never become healthy, VERSION for the response of /version, CRASH_DELAY
// (default never) until it exits with an error.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/coder/websocket"

	"github.com/muster/muster/internal/wait"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "slowserver:", err)
		os.Exit(1)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	wait.Sleep(ctx, delay("START_DELAY", time.Second))
	healthy := time.Now().Add(delay("HEALTH_DELAY", time.Second))
	responseDelay := delay("ANSWER_DELAY", 20*time.Millisecond)
	mux := http.NewServeMux()
	mux.HandleFunc("/health", func(w http.ResponseWriter, _ *http.Request) {
		if os.Getenv("FAIL") == "1" || time.Now().Before(healthy) {
			http.Error(w, "not yet", http.StatusServiceUnavailable)
		}
	})
	mux.HandleFunc("/echo", echo)
	mux.HandleFunc("/headers", func(w http.ResponseWriter, r *http.Request) { _ = r.Header.Write(w) })
	mux.HandleFunc("/version", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, os.Getenv("VERSION")) })
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		time.Sleep(responseDelay)
		name, _ := os.Hostname()
		fmt.Fprintln(w, name, os.Getenv("VERSION"))
	})
	server := &http.Server{Addr: ":8080", Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	failed := make(chan error, 2)
	go func() { failed <- server.ListenAndServe() }()
	go func() { failed <- serveUDP(ctx, ":8080") }()
	fmt.Println("serving", os.Getenv("VERSION"))
	select {
	case err := <-failed:
		return err
	case <-time.After(delay("CRASH_DELAY", math.MaxInt64)):
		return errors.New("CRASH_DELAY has passed")
	case <-ctx.Done():
	}
	fmt.Println("stopping")
	time.Sleep(delay("STOP_DELAY", time.Second))
	bound, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := server.Shutdown(bound); err != nil && !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// echo returns every message of a WebSocket.
func echo(w http.ResponseWriter, r *http.Request) {
	if c, err := websocket.Accept(w, r, nil); err == nil {
		stream := websocket.NetConn(r.Context(), c, websocket.MessageText)
		_, _ = io.Copy(stream, stream) // ends when the client leaves
		_ = c.CloseNow()
	}
}

// serveUDP responds to every datagram with the hostname, indefinitely.
func serveUDP(ctx context.Context, addr string) error {
	var lc net.ListenConfig
	conn, err := lc.ListenPacket(context.WithoutCancel(ctx), "udp", addr)
	if err != nil {
		return err
	}
	name, err := os.Hostname()
	if err != nil {
		return err
	}
	buf := make([]byte, 1500)
	for {
		_, from, err := conn.ReadFrom(buf)
		if err != nil {
			return err
		}
		if _, err := conn.WriteTo([]byte(name), from); err != nil {
			return err
		}
	}
}

func delay(name string, unset time.Duration) time.Duration {
	d, err := time.ParseDuration(os.Getenv(name))
	if err != nil {
		return unset
	}
	return d
}
