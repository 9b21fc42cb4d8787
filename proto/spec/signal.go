package spec

import (
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/muster/muster/internal/text"
)

const (
	// signalNames lists Linux's signals from 1 to 31, with aliases after a slash. The constants of
	// package syscall cannot be used, because they differ on macOS and Windows clients.
	signalNames = "HUP INT QUIT ILL TRAP ABRT/IOT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT " +
		"CHLD/CLD CONT STOP TSTP TTIN TTOU URG XCPU XFSZ VTALRM PROF WINCH IO/POLL PWR SYS"
	// minRealTime is the first real-time signal that glibc leaves to programs (SIGRTMIN).
	minRealTime = 34
	// maxSignal is the last of Linux's signals (SIGRTMAX).
	maxSignal = 64
)

// Signal parses a signal name, with or without SIG, or a number. It returns InvalidArgument if
// Linux has no such signal. The result is Linux's number on every operating system.
func Signal(name string) (syscall.Signal, error) {
	s, err := strconv.Atoi(name)
	if err != nil {
		s = signalNumber(strings.TrimPrefix(strings.ToUpper(name), "SIG"))
	}
	if s < 1 || s > maxSignal {
		return 0, invalid("signal %s: use a name such as SIGTERM or a number from 1 to %d", text.Quote(name), maxSignal)
	}
	return syscall.Signal(s), nil
}

// signalNumber returns the number of a name as "kill -l" prints it, or 0.
func signalNumber(name string) int {
	for i, aliases := range strings.Fields(signalNames) {
		if slices.Contains(strings.Split(aliases, "/"), name) {
			return i + 1
		}
	}
	for s := minRealTime; s <= maxSignal; s++ {
		realTime := "RTMIN+" + strconv.Itoa(s-minRealTime)
		if s > (minRealTime+maxSignal)/2 {
			realTime = "RTMAX-" + strconv.Itoa(maxSignal-s)
		}
		if name == strings.TrimSuffix(strings.TrimSuffix(realTime, "+0"), "-0") {
			return s
		}
	}
	return 0
}
