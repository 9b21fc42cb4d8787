// Package apparmor loads the default AppArmor profile of containers, and checks that other profiles are loaded.
package apparmor

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/containerd/containerd/v2/contrib/apparmor"
	host "github.com/containerd/containerd/v2/pkg/apparmor"
	"github.com/containerd/errdefs"
)

// Default is the name of the default profile, which has the same rules as Docker's default profile. The name
// differs, so that loading this profile does not replace Docker's profile on the same host.
const Default = "muster-default"

// kernel is the AppArmor interface of a host.
type kernel struct {
	// sys is the mount point of sysfs.
	sys string
	// canLoad is false if the host has no apparmor_parser or is itself a container.
	canLoad func() bool
	load    func(name string) error
}

func hostKernel() kernel { return kernel{"/sys", host.HostSupports, apparmor.LoadDefaultProfile} }

// LoadDefault loads the default profile and returns its name. It returns "" if the kernel has no AppArmor. An error
// means that the kernel has AppArmor, but containers cannot use the profile.
func LoadDefault() (name string, err error) { return hostKernel().loadDefault() }

func (k kernel) loadDefault() (string, error) {
	if enabled, _ := os.ReadFile(k.sys + "/module/apparmor/parameters/enabled"); !strings.HasPrefix(string(enabled), "Y") {
		return "", nil
	}
	if !k.canLoad() {
		return "", errors.New("/sbin/apparmor_parser is not installed, or the daemon runs in a container")
	}
	if err := k.load(Default); err != nil {
		return "", err
	}
	return Default, nil
}

// Ensure returns an error unless a process can be started with the named profile. It reloads the default profile if
// that profile is missing, for example after aa-remove-unknown. It returns nil for an empty name.
func Ensure(name string) error { return hostKernel().ensure(name) }

func (k kernel) ensure(name string) error {
	switch name {
	case "":
		return nil
	case Default:
		return k.load(name)
	}
	loaded, err := os.ReadFile(k.sys + "/kernel/security/apparmor/profiles")
	if err != nil || strings.Contains("\n"+string(loaded), "\n"+name+" (") {
		return nil //nolint:nilerr // if the list is unreadable, leave the check to runc
	}
	return fmt.Errorf("this node has not loaded the AppArmor profile %s: %w", name, errdefs.ErrInvalidArgument)
}
