package frontend

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/docker/cli/cli/command"
)

// forceExitAfter is the number of signals after which the process exits, even if the command ignores its context.
const forceExitAfter = 3

// signalError is the cause of a command's canceled context.
type signalError struct{ os.Signal }

func (e signalError) Error() string { return e.String() }

// exitStatus returns the status that a shell reports for a process that the signal killed.
func (e signalError) exitStatus() int {
	number, _ := e.Signal.(syscall.Signal)
	return 128 + int(number)
}

// handleSignals calls interrupt on SIGINT or SIGTERM, and exits after forceExitAfter signals.
func handleSignals(streams command.Streams, interrupt context.CancelCauseFunc) {
	signals := make(chan os.Signal, forceExitAfter)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		for range forceExitAfter {
			interrupt(signalError{<-signals})
		}
		streams.In().RestoreTerminal()
		streams.Out().RestoreTerminal()
		fmt.Fprintf(streams.Err(), "\nmuster: exiting after %d signals\n", forceExitAfter)
		os.Exit(1)
	}()
}
