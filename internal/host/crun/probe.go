package crun

import (
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"
)

const (
	probeCommand = "runtime-probe"
	// probePassed is the output of a successful probe. An exit code would not prove that the probe has run.
	probePassed = "the container is confined"
	// unknownCall is a system call number that Linux has not assigned.
	unknownCall = 1000
)

// NewProbeCommand returns the hidden command that [SelfTest] runs in a container.
func NewProbeCommand() *cobra.Command {
	return &cobra.Command{
		Use:    probeCommand + " CGROUP",
		Short:  "Check the confinement of this process (run by the daemon)",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkFilter(); err != nil {
				return err
			}
			if err := checkCgroup(args[0]); err != nil {
				return err
			}
			_, err := fmt.Fprintln(cmd.OutOrStdout(), probePassed)
			return err
		},
	}
}

// checkFilter checks the errors of the seccomp filter. The calls have no effect even without a filter.
func checkFilter() error {
	for _, call := range []struct {
		name        string
		number, arg uintptr
		want        unix.Errno
	}{
		{"an unknown system call", unknownCall, 0, unix.ENOSYS},
		{"unshare", unix.SYS_UNSHARE, 0, unix.EPERM},
		{"keyctl", unix.SYS_KEYCTL, 0, unix.EPERM},
		{"clone", unix.SYS_CLONE, unix.CLONE_NEWUSER | unix.CLONE_FS, unix.EPERM}, // the kernel rejects this combination
	} {
		if _, _, got := unix.Syscall(call.number, call.arg, 0, 0); got != call.want {
			return fmt.Errorf("the seccomp profile is not applied: %s returned errno %d instead of %s", call.name, int(got), unix.ErrnoName(call.want))
		}
	}
	return nil
}

func checkCgroup(want string) error {
	have, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return err
	}
	if !strings.Contains(string(have), ":"+want+"\n") {
		return fmt.Errorf("the process is not in the cgroup %s: %q", want, have)
	}
	return nil
}
