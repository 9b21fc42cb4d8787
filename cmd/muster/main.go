// Command muster runs containers on a cluster. The same binary is both the client and the node daemon ("muster
// daemon"). On macOS and Windows, it is only the client.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/muster/muster/cli"
	"github.com/muster/muster/cli/command"
)

// version is set by the build.
var version = "dev"

func main() { os.Exit(run()) }

func run() int {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	// A second signal exits immediately, even during an operation that ignores the context, such as
	// reading a pipe with no writer.
	context.AfterFunc(ctx, stop)
	env, closeConn := command.NewEnv(os.Stdin, os.Stdout, os.Stderr, version)
	defer func() { _ = closeConn() }()
	env.Notify = func(c chan<- os.Signal, signals ...os.Signal) func() {
		signal.Notify(c, signals...)
		return func() { signal.Stop(c) }
	}
	return cli.Run(ctx, env, os.Args[1:], daemonCommands()...)
}
