package services

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// ordinaryGPUs is a CDI spec that presents two devices found on every host as GPUs.
const ordinaryGPUs = `cdiVersion: 0.6.0
kind: nvidia.com/gpu
containerEdits: {env: [DRIVER=loaded]}
devices:
- {name: "0", containerEdits: {deviceNodes: [{path: /dev/gpu0, hostPath: /dev/zero}]}}
- {name: "1", containerEdits: {deviceNodes: [{path: /dev/gpu1, hostPath: /dev/kmsg}]}}
`

// TestDevices checks that tasks can open the devices that they were given.
func TestDevices(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "gpus.yaml"), []byte(ordinaryGPUs), 0o600); err != nil {
		t.Fatal(err)
	}
	f := fleet.Make(nodes.Build(t, nodes.Config{Nodes: 1, Flags: []string{"--cdi-spec-dir", dir, "--node-generic-resource", "log=/dev/kmsg"}}), t, 1)
	n := f.Nodes[0]
	f.Load(pack.Busybox("busybox:latest"), n)
	const script = `echo $DRIVER $(for d in /dev/gpu* /dev/kmsg; do test -c $d && (: > $d) && echo $d; done); exec sleep 1000`
	for _, tt := range []struct{ name, flags, want string }{
		{"own", "--replicas 3 --gpus 1", "loaded /dev/gpu0\nloaded /dev/gpu1\n"},
		{"shared", "--gpus device=0,1", "loaded /dev/gpu0 /dev/gpu1\n"},
		{"plain", "--generic-resource log=1", "/dev/kmsg\n"},
		{"named", "--device /dev/kmsg", "/dev/kmsg\n"},
	} {
		create := "service create -d --stop-signal KILL --name " + tt.name + " " + tt.flags + " busybox:latest sh -c"
		n.MustMuster(append(strings.Fields(create), script)...)
		f.Eventually("service "+tt.name+" to log the expected output", time.Minute, func() error {
			lines := slices.Sorted(strings.Lines(n.Muster("service", "logs", "--raw", tt.name).Stdout))
			if got := strings.Join(lines, ""); got != tt.want {
				return fmt.Errorf("%q, want %q\n%s", got, tt.want, n.MustMuster("service", "ps", "--no-trunc", tt.name))
			}
			return nil
		})
	}
}
