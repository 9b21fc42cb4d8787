package delegate

import (
	"errors"
	"os"
	"os/exec"
)

var relayedSignals = []os.Signal{os.Interrupt}

func replaceProcess(string, []string, []string) error { return errors.ErrUnsupported }

func separateGroup(*exec.Cmd) {}

// sentByTerminal is always true, because a console interrupts all of its processes.
func sentByTerminal(os.Signal) bool { return true }

func exitStatus(exit *exec.ExitError) int { return exit.ExitCode() }
