package flags

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/muster/muster/internal/textfile"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/device"
	"github.com/muster/muster/proto/spec"
)

// The kinds of values that control a container's privileges and its use of host resources.
var (
	// Device is PATH[:TARGET][:PERMISSIONS], or a CDI name: VENDOR/CLASS=NAME.
	Device = Kind[*clusterpb.Device]{"device", parseDevice}
	// SecurityOpt is KEY=VALUE as in Docker's --security-opt. For seccomp the value is the profile
	// itself. The value is empty if it selects the default behavior.
	SecurityOpt = Kind[[2]string]{"option", parseSecurityOpt}
	// Namespace selects a private namespace or the host's.
	Namespace = OneOf([]string{"private", "host"}, map[string]clusterpb.NamespaceMode{
		"private": clusterpb.NamespaceMode_NAMESPACE_MODE_PRIVATE, "host": clusterpb.NamespaceMode_NAMESPACE_MODE_HOST,
	})
	// IPC is like Namespace, for the IPC namespace. It also accepts the value "none".
	IPC = Kind[clusterpb.NamespaceMode]{"string", parseIPC}
	// Swap is an amount like Size; -1 is no limit.
	Swap = Kind[int64]{"bytes", parseSwap}
	// BytesPerSecond and CallsPerSecond are device rate limits: PATH:RATE.
	BytesPerSecond = perDevice("RATE such as /dev/sda:10m, 0 for no limit", parseSize)
	CallsPerSecond = perDevice("COUNT such as /dev/sda:1000, 0 for no limit", func(s string) (int64, error) { return strconv.ParseInt(s, 10, 64) })
)

const deviceForm = "must be a host device as PATH[:PATH_IN_CONTAINER][:PERMISSIONS] such as /dev/fuse or /dev/sda:/dev/xvda:r, or a CDI device as VENDOR/CLASS=NAME"

func parseDevice(s string) (*clusterpb.Device, error) {
	if device.IsCDI(s) {
		return &clusterpb.Device{Path: s}, nil
	}
	parts := strings.Split(s, ":")
	d := &clusterpb.Device{Path: parts[0]}
	if last := len(parts) - 1; last > 0 && !strings.HasPrefix(parts[last], "/") {
		d.Permissions, parts = parts[last], parts[:last]
		if d.Permissions == "" || strings.Trim(d.Permissions, "rwm") != "" {
			return nil, errorf("%s", deviceForm)
		}
	}
	if len(parts) == 2 {
		d.Target = parts[1]
	}
	if len(parts) > 2 || !strings.HasPrefix(d.GetPath(), "/") {
		return nil, errorf("%s", deviceForm)
	}
	return d, nil
}

func parseIPC(s string) (clusterpb.NamespaceMode, error) {
	switch mode, err := Namespace.Parse(s); {
	case err == nil:
		return mode, nil
	case s == "none":
		return clusterpb.NamespaceMode_NAMESPACE_MODE_NONE, nil
	case s == "shareable":
		return 0, errorf("must be private, none or host: a task cannot join another task's IPC namespace")
	}
	return 0, errorf("must be private, none or host")
}

func parseSwap(s string) (int64, error) {
	if s == "-1" {
		return -1, nil
	}
	n, err := parseSize(s)
	if err != nil {
		return 0, errorf("%w, or -1 for no limit", err)
	}
	return n, nil
}

func parseSecurityOpt(s string) ([2]string, error) {
	key, value, found := strings.Cut(s, "=")
	if !found {
		key, value, _ = strings.Cut(s, ":") // Docker's older form
	}
	switch key + "=" + value {
	case "no-new-privileges=", "no-new-privileges=true":
		return [2]string{key, "true"}, nil
	case "seccomp=" + spec.Unconfined, "systempaths=" + spec.Unconfined, "apparmor=" + spec.Unconfined:
		return [2]string{key, spec.Unconfined}, nil
	case "no-new-privileges=false", "seccomp=builtin", "systempaths=confined", "label=disable":
		return [2]string{key, ""}, nil
	}
	switch {
	case value != "" && key == "apparmor":
		return [2]string{key, value}, nil
	case value != "" && key == "seccomp":
		profile, err := readProfile(value)
		return [2]string{key, profile}, err
	case key == "label":
		return [2]string{}, errorf("must be label=disable: muster does not apply SELinux labels to containers")
	}
	return [2]string{}, errorf("must be no-new-privileges, seccomp=FILE|unconfined|builtin, apparmor=PROFILE|unconfined, label=disable or systempaths=unconfined|confined")
}

// SetSecurityOpt applies a [SecurityOpt] value to c.
func SetSecurityOpt(c *clusterpb.ContainerSpec, option [2]string) {
	switch key, value := option[0], option[1]; key {
	case "no-new-privileges":
		c.NoNewPrivileges = value != ""
	case "seccomp":
		c.Seccomp = value
	case "apparmor":
		c.Apparmor = value
	case "systempaths":
		c.OpenPaths = value == spec.Unconfined
	}
}

// readProfile reads a JSON seccomp profile.
func readProfile(path string) (string, error) {
	raw, err := textfile.Read(path)
	if err != nil {
		return "", err
	}
	var line bytes.Buffer
	if err := json.Compact(&line, raw); err != nil {
		return "", errorf("is not a JSON profile: %w", err)
	}
	return line.String(), nil
}

// DeviceRate is a per-second limit for a device.
type DeviceRate struct {
	Path string
	Rate uint64
}

// perDevice returns the kind for a device rate. Device paths may contain colons.
func perDevice(form string, amount func(string) (int64, error)) Kind[DeviceRate] {
	return Kind[DeviceRate]{"path:rate", func(s string) (DeviceRate, error) {
		at := strings.LastIndexByte(s, ':')
		n, err := amount(s[at+1:])
		if !strings.HasPrefix(s, "/") || at < 0 || err != nil || n < 0 {
			return DeviceRate{}, errorf("must be PATH:%s", form)
		}
		return DeviceRate{Path: s[:at], Rate: uint64(n)}, nil
	}}
}
