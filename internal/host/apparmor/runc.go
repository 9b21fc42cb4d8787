package apparmor

import (
	"bytes"
	"context"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"

	"github.com/muster/muster/internal/atomicfile"
)

// runcProfile restricts nothing, like the profile that AppArmor ships for /usr/sbin/runc. It is attached to no path,
// because runc could then no longer signal a container whose own profile admits only the usual senders.
const (
	runcProfile     = "muster-runc"
	runcProfileText = "abi <abi/4.0>,\nprofile " + runcProfile + " flags=(unconfined) {\n  userns,\n}\n"
)

//go:embed runc.sh
var runcWrapper []byte

// installing serializes the installations of the profile and the wrapper.
var installing sync.Mutex //nolint:gochecknoglobals // guards a resource of the host

// RuncWrapper returns the program that must start a container with the given profile, or "" for runc itself. It stores
// that program in dir.
//
// "runc exec" requests the container's profile after it has dropped its capabilities. With
// kernel.apparmor_restrict_unprivileged_unconfined, the kernel stacks such a request on "unconfined", and the host's
// profiles then attach to the container's programs, such as dig. The kernel does that only if the caller has no profile
// at all (aa_change_profile in security/apparmor/domain.c), so the wrapper gives it one.
func RuncWrapper(ctx context.Context, dir, profile string) (string, error) {
	return hostKernel().runcWrapper(ctx, dir, profile)
}

func (k kernel) runcWrapper(ctx context.Context, dir, profile string) (string, error) {
	if profile == "" {
		return "", nil
	}
	restricted, _ := os.ReadFile(k.proc + "/sys/kernel/apparmor_restrict_unprivileged_unconfined") // since Linux 6.7
	if !strings.HasPrefix(string(restricted), "1") || !k.canLoad() {
		return "", nil
	}
	installing.Lock()
	defer installing.Unlock()
	if loaded, _ := k.isLoaded(runcProfile); !loaded {
		if err := parse(ctx, runcProfileText); err != nil {
			return "", err
		}
	}
	path := filepath.Join(dir, "runc-apparmor")
	if err := install(path); err != nil {
		return "", fmt.Errorf("install the script that calls runc: %w", err)
	}
	return path, nil
}

func install(path string) error {
	if old, _ := os.ReadFile(path); !bytes.Equal(old, runcWrapper) {
		if err := atomicfile.Write(path, runcWrapper); err != nil {
			return err
		}
	}
	if err := os.Chmod(path, 0o700); err != nil {
		return err
	}
	_, err := exec.LookPath(path) // it fails on a file system with noexec
	return err
}
