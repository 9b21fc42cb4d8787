package confinement

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/containerd/containerd/v2/pkg/oci"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/muster/muster/internal/errtext"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/device"
	"github.com/muster/muster/proto/spec"
)

// devices adds the devices in the container's spec, or all host devices if it is privileged.
func devices(ctx context.Context, s *specs.Spec, c *clusterpb.ContainerSpec) error {
	if c.GetPrivileged() {
		if err := applyOpts(ctx, s, oci.WithHostDevices, oci.WithAllDevicesAllowed, oci.WithWriteableSysfs, oci.WithWriteableCgroupfs); err != nil {
			return err
		}
	}
	for _, d := range c.GetDevices() {
		if device.IsCDI(d.GetPath()) {
			continue // handled by worker/devices
		}
		path, err := resolveDevice(d.GetPath())
		if err != nil {
			return err
		}
		err = applyOpts(ctx, s, oci.WithDevices(path, spec.DeviceTarget(d), spec.DevicePermissions(d)))
		if errors.Is(err, oci.ErrNotADevice) {
			return errtext.Invalidf("%s on this node is not a device", d.GetPath())
		}
		if err != nil {
			return err
		}
	}
	for _, r := range c.GetDeviceRules() {
		s.Linux.Resources.Devices = append(s.Linux.Resources.Devices, parseDeviceRule(r))
	}
	return nil
}

// resolveDevice resolves a device path, which is often a symlink.
func resolveDevice(name string) (path string, err error) {
	path, err = filepath.EvalSymlinks(name)
	if errors.Is(err, fs.ErrNotExist) {
		return "", errtext.Invalidf("this node has no device %s: remove it from the container's devices, or use a node that has it", name)
	}
	return path, err
}

// parseDeviceRule parses "TYPE MAJOR:MINOR PERMISSIONS", where "*" matches any number.
func parseDeviceRule(text string) specs.LinuxDeviceCgroup {
	kind, rest, _ := strings.Cut(text, " ")
	numbers, access, _ := strings.Cut(rest, " ")
	major, minor, _ := strings.Cut(numbers, ":")
	number := func(s string) *int64 {
		n, err := strconv.ParseInt(s, 10, 64)
		if err != nil {
			return nil
		}
		return &n
	}
	return specs.LinuxDeviceCgroup{Allow: true, Type: kind, Major: number(major), Minor: number(minor), Access: access}
}
