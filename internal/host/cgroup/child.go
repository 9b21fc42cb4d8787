package cgroup

import (
	"context"
	"fmt"
	"math"
	"os"
	"strings"

	"github.com/coreos/go-systemd/v22/dbus"
)

// service is the daemon's unit.
const service = "muster.service"

// Detach moves a child process out of the daemon's unit into a systemd scope. It is for processes that outlive the
// daemon. The child's own children then start in that scope too. Without the move, systemd would report each of these
// processes as left over whenever the daemon restarts. Detach does nothing unless the caller runs in muster.service on
// a host with cgroup v2.
func Detach(ctx context.Context, name string, pid int) error {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil || !strings.HasSuffix(string(own), "/"+service+"\n") || !systemdOwnsCgroups() {
		return err
	}
	unit := fmt.Sprintf("%s-%s-%d.scope", scopePrefix, name, pid)
	return connected(ctx, "start "+unit, func(ctx context.Context, c *dbus.Conn) error {
		_, err := c.StartTransientUnitContext(ctx, unit, "fail", []dbus.Property{
			dbus.PropDescription("muster's " + name),
			dbus.PropPids(uint32(pid)),
			// On host shutdown, the shims, the logger and the resolver must keep running until the containers
			// have stopped.
			dbus.PropBefore(service, string(DefaultSlice)),
			dbus.PropAfter("local-fs.target"),
			property("TasksMax", uint64(math.MaxUint64)),
			property("Delegate", true), // otherwise an OOM kill of one shim stops the whole scope
		}, nil)
		return err
	})
}
