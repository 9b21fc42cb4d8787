package flags

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestConfinement(t *testing.T) {
	device := func(s string) string {
		return parsed(Kind[string]{"", func(s string) (string, error) {
			d, err := Device.Parse(s)
			return d.GetPath() + " " + d.GetTarget() + " " + d.GetPermissions(), err
		}}, s)
	}
	const noDevice = "error: " + deviceForm
	tests := map[string]struct{ got, want string }{
		"device":                      {device("/dev/fuse"), "/dev/fuse  "},
		"device with permissions":     {device("/dev/fuse:rw"), "/dev/fuse  rw"},
		"device with target":          {device("/dev/sda:/dev/xvda"), "/dev/sda /dev/xvda "},
		"device, all parts":           {device("/dev/sda:/dev/xvda:r"), "/dev/sda /dev/xvda r"},
		"device, invalid permissions": {device("/dev/sda:x"), noDevice},
		"device, empty permissions":   {device("/dev/sda:"), noDevice},
		"device, three paths":         {device("/a:/b:/c"), noDevice},
		"device, empty":               {device(""), noDevice},
		"namespace":                   {parsed(Namespace, "host"), clusterpb.NamespaceMode_NAMESPACE_MODE_HOST.String()},
		"ipc":                         {parsed(IPC, "none"), clusterpb.NamespaceMode_NAMESPACE_MODE_NONE.String()},
		"ipc, unsupported":            {parsed(IPC, "container:a"), "error: must be private, none or host"},
		"swap":                        {parsed(Swap, "1m"), "1048576"},
		"swap without limit":          {parsed(Swap, "-1"), "-1"},
		"swap, negative":              {parsed(Swap, "-2"), "error: must be a size in bytes, or with a unit such as 512k, 64m or 2g, or -1 for no limit"},
		"option, short":               {parsed(SecurityOpt, "no-new-privileges"), "[no-new-privileges true]"},
		"option, older form":          {parsed(SecurityOpt, "seccomp:unconfined"), "[seccomp unconfined]"},
		"option, reset to default":    {parsed(SecurityOpt, "no-new-privileges=false"), "[no-new-privileges ]"},
		"option, profile":             {parsed(SecurityOpt, "apparmor=web"), "[apparmor web]"},
		"rate":                        {parsed(BytesPerSecond, "/dev/disk/by-path/pci-0:1:2k"), "{/dev/disk/by-path/pci-0:1 2048}"},
		"rate, negative":              {parsed(CallsPerSecond, "/dev/sda:-1"), "error: must be PATH:COUNT such as /dev/sda:1000, 0 for no limit"},
		"rate without a device":       {parsed(CallsPerSecond, "9"), "error: must be PATH:COUNT such as /dev/sda:1000, 0 for no limit"},
		"device without a rate":       {parsed(BytesPerSecond, "/dev/sda"), "error: must be PATH:RATE such as /dev/sda:10m, 0 for no limit"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if tt.got != tt.want {
				t.Errorf("got %q, want %q", tt.got, tt.want)
			}
		})
	}
}
