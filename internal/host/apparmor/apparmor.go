// Package apparmor loads the default AppArmor profile of containers, and checks that other profiles are loaded.
package apparmor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/containerd/containerd/v2/contrib/apparmor"
	host "github.com/containerd/containerd/v2/pkg/apparmor"
	"github.com/containerd/errdefs"
)

// Default is the name of the default profile, which extends containerd's version of Docker's default profile. The
// name differs, so that loading this profile does not replace Docker's profile on the same host.
const Default = "muster-default"

// kernel is the AppArmor interface of a host.
type kernel struct {
	// sys and proc are the mount points of sysfs and procfs.
	sys, proc string
	// canLoad is false if the host has no apparmor_parser or is itself a container.
	canLoad func() bool
	load    func(context.Context) error
}

func hostKernel() kernel { return kernel{"/sys", "/proc", host.HostSupports, load} }

// LoadDefault loads the default profile and returns its name, or "" if containers cannot use it. It replaces the
// profile of an earlier version, also for running containers. If only that fails, it returns the name and an error.
// A kernel without AppArmor is not an error.
func LoadDefault(ctx context.Context) (name string, err error) { return hostKernel().loadDefault(ctx) }

func (k kernel) loadDefault(ctx context.Context) (string, error) {
	if enabled, _ := os.ReadFile(k.sys + "/module/apparmor/parameters/enabled"); !strings.HasPrefix(string(enabled), "Y") {
		return "", nil
	}
	if !k.canLoad() {
		return "", errors.New("/sbin/apparmor_parser is not installed, or the daemon runs in a container")
	}
	err := k.load(ctx)
	if loaded, _ := k.isLoaded(Default); err != nil && !loaded {
		return "", err
	}
	return Default, err
}

// Manageable reports whether the daemon may load profiles at all. In most containers, only their host can.
func Manageable() bool { return manageable("") }

func manageable(root string) bool {
	_, errAppArmor := os.Stat(root + "/sys/kernel/security/apparmor")
	_, errContainer := os.Stat(root + "/run/systemd/container") // systemd does not pass $container to its services
	return errAppArmor == nil && errContainer != nil && os.Getenv("container") == ""
}

// Ensure returns an error unless a process can be started with the named profile. It reloads the default profile if
// that profile is missing, for example after aa-remove-unknown. It returns nil for an empty name.
func Ensure(ctx context.Context, name string) error { return hostKernel().ensure(ctx, name) }

func (k kernel) ensure(ctx context.Context, name string) error {
	if name == "" {
		return nil
	}
	if loaded, err := k.isLoaded(name); err != nil || loaded {
		return nil //nolint:nilerr // if the list is unreadable, leave the check to runc
	}
	if name == Default {
		return k.load(ctx)
	}
	return fmt.Errorf("this node has not loaded the AppArmor profile %s: %w", name, errdefs.ErrInvalidArgument)
}

func (k kernel) isLoaded(name string) (bool, error) {
	list, err := os.ReadFile(k.sys + "/kernel/security/apparmor/profiles")
	return strings.Contains("\n"+string(list), "\n"+name+" ("), err
}

// stackedPeer matches every label that includes the default profile. With
// kernel.apparmor_restrict_unprivileged_unconfined, the process of an exec gets the profile stacked on "unconfined"
// if its container was started without [RuncWrapper]. That part becomes the host's profile for each path that the
// process executes, as in "busybox//&muster-default".
const stackedPeer = `peer="{**//&,}` + Default + `{//&**,}"`

// load loads the default profile, or replaces it.
func load(ctx context.Context) error {
	profile, err := apparmor.DumpDefaultProfile(Default)
	if err != nil {
		return fmt.Errorf("generate the AppArmor profile: %w", err)
	}
	unclosed := strings.TrimSuffix(strings.TrimSpace(profile), "}")
	return parse(ctx, unclosed+"  signal "+stackedPeer+",\n  ptrace "+stackedPeer+",\n  signal (receive) peer="+runcProfile+",\n}\n")
}

// parse loads a profile into the kernel.
func parse(ctx context.Context, profile string) error {
	parser := exec.CommandContext(ctx, "apparmor_parser", "--replace", "--skip-cache")
	parser.Stdin = strings.NewReader(profile)
	if out, err := parser.CombinedOutput(); err != nil {
		return fmt.Errorf("load the AppArmor profile: %w: %q", err, out)
	}
	return nil
}
