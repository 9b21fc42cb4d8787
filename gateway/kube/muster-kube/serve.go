package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"
	"time"

	"k8s.io/klog/v2"

	"github.com/muster/muster/client"
	"github.com/muster/muster/gateway/kube/internal/server"
)

const (
	// headerTimeout limits the wait for a request's header.
	headerTimeout = 10 * time.Second
	// gcPercent trades CPU time for memory. Most of the heap is JSON, which the collector does not scan.
	gcPercent = 40
)

// serve serves the Kubernetes API on a Unix socket until standard input ends.
func serve(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("muster-kube serve", flag.ExitOnError)
	socket := flags.String("socket", "", "path of the socket to create")
	daemon := flags.String("daemon", "", "path of the daemon's socket")
	if err := flags.Parse(args); err != nil || *socket == "" || *daemon == "" || flags.NArg() > 0 {
		return errors.New("serve needs --socket and --daemon, and takes no arguments")
	}
	debug.SetGCPercent(gcPercent) // override an inherited GOGC, which is meant for the daemon
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()

	conn, err := client.NewConn(func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "unix", *daemon) })
	if err != nil {
		return err
	}
	defer conn.Close()
	listener, err := listen(ctx, *socket)
	if err != nil {
		return err
	}
	// Discard the streaming library's log, which has an error for every closed connection. The library's other errors
	// reach the client anyway.
	klog.SetSlogLogger(slog.New(slog.DiscardHandler))
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	api := server.New(conn, log)
	go api.Run(ctx)
	httpServer := &http.Server{Handler: api, ReadHeaderTimeout: headerTimeout, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelWarn)}
	context.AfterFunc(ctx, func() { _ = httpServer.Close() })
	if err := httpServer.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// listen replaces the socket of an earlier process. Only the owner may connect, because the server trusts the
// headers that identify the caller.
func listen(ctx context.Context, path string) (net.Listener, error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("remove the old socket: %w", err)
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "unix", path)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, 0o600); err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	return listener, nil
}
