package finding

import (
	"time"

	whypb "github.com/muster/muster/proto/why/v1"
)

// RebootTime is how long a node may take to return from a reboot or an upgrade.
const RebootTime = 10 * time.Minute

// nodeKinds keep a node from running tasks.
var nodeKinds = []Kind{ //nolint:gochecknoglobals // a constant table
	{Cause: whypb.Cause_CAUSE_CERTIFICATE_EXPIRED, Title: "certificate expired", Severity: SeverityError, Disables: true, Remedies: []string{
		"Check the clocks. A manager renews its own certificate; a worker has to join again:",
		"on {node} run muster swarm leave --force, then the command that muster swarm join-token worker prints on a manager.",
	}},
	{Cause: whypb.Cause_CAUSE_CERTIFICATE_REFUSED, Title: "certificate refused", Severity: SeverityError, Disables: true, Remedies: []string{
		"On {node}, check the clock (date) and that it still belongs to this cluster (muster info, muster node ls).",
	}},
	{Cause: whypb.Cause_CAUSE_HOST_SHUT_DOWN, Title: "host shut down", Severity: SeverityError, Disables: true, Remedies: []string{
		"If {node} is rebooting, wait: it rejoins automatically. Otherwise, power it on. If it is up, run there: muster node why self",
		removeNode,
	}},
	{Cause: whypb.Cause_CAUSE_DAEMON_STOPPED, Title: "daemon stopped", Severity: SeverityError, Disables: true, Remedies: []string{
		"On {node}: systemctl start muster. If it runs, see whether it is in a cluster: muster info",
		"A manager that is locked also refuses connections. On {node}: muster swarm unlock",
		"If muster was uninstalled there, install it again, or remove the node.",
		removeNode,
	}},
	{Cause: whypb.Cause_CAUSE_NODE_UNREACHABLE, Title: "node unreachable", Severity: SeverityError, WarningIf: StillWorks, Disables: true, Remedies: []string{
		"Check power, network and firewall of {node}. If you can log in there: muster node why self",
		removeNode,
	}},
	{Cause: whypb.Cause_CAUSE_DISK_FULL, Title: "disk full", Severity: SeverityError, Disables: true, FailsTasks: true, Explains: []whypb.Cause{whypb.Cause_CAUSE_STARTS_FAILING, whypb.Cause_CAUSE_DISK_PRESSURE, whypb.Cause_CAUSE_CONTAINERD_HUNG}, Remedies: []string{
		freeSpace,
		findUsage,
	}},
	{Cause: whypb.Cause_CAUSE_KERNEL_UNSUPPORTED, Title: "kernel unsupported", Severity: SeverityError, Disables: true, Explains: pathFaults, Remedies: []string{
		"Install the missing modules on {node}, or boot a kernel that has them. If {node} is a container, load them on its host.",
	}},
	{Cause: whypb.Cause_CAUSE_FILE_SYSTEM_UNSUPPORTED, Title: "file system unsupported", Severity: SeverityError, Disables: true, Explains: []whypb.Cause{whypb.Cause_CAUSE_STARTS_FAILING}, Remedies: []string{
		"Stop the daemon of {node}, move its state directory to ext4, XFS or Btrfs, and start it again.",
	}},
	{Cause: whypb.Cause_CAUSE_CONTAINERD_DAMAGED, Title: "containerd damaged", Severity: SeverityError, Disables: true, Explains: []whypb.Cause{whypb.Cause_CAUSE_STARTS_FAILING}, Remedies: []string{
		"On {node}, stop the daemon, rename containerd/root and delete build in the state directory, and start the daemon.",
		"Volumes are kept, and services fetch their images again. Load or build other images again, and recreate standalone containers.",
	}},
	{Cause: whypb.Cause_CAUSE_CONTAINERD_HUNG, Title: "containerd hung", Severity: SeverityError, Disables: true, Explains: []whypb.Cause{whypb.Cause_CAUSE_STARTS_FAILING}, Remedies: []string{
		"On {node}, read containerd/containerd.log in the state directory, then kill containerd with SIGKILL.",
		"The daemon restarts the containerd that it manages, and containers keep running.",
	}},
	{Cause: whypb.Cause_CAUSE_STATE_UNWRITABLE, Title: "state directory unwritable", Severity: SeverityError, Disables: true, FailsTasks: true, Explains: []whypb.Cause{whypb.Cause_CAUSE_STARTS_FAILING}, Remedies: []string{
		"On {node}, look for disk errors (dmesg), and make the file system writable again (mount -o remount,rw).",
	}},
	{Cause: whypb.Cause_CAUSE_SOCKET_LOST, Title: "socket lost", Severity: SeverityError, Disables: true, Explains: []whypb.Cause{whypb.Cause_CAUSE_STARTS_FAILING}, Remedies: []string{
		"On {node}, make the run directory writable. The daemon then recreates its socket.",
	}},
	{Cause: whypb.Cause_CAUSE_SUBNET_CONFLICT, Title: "subnet conflict", Severity: SeverityError, Disables: true, Breaks: TaskTraffic, Explains: pathFaults, Remedies: []string{
		"On {node}, remove the overlapping address or route (ip address del, ip route del).",
	}},
	{Cause: whypb.Cause_CAUSE_DATA_PLANE_FAILED, Title: "data plane failed", Severity: SeverityError, Disables: true, Breaks: TaskTraffic, Explains: pathFaults, Remedies: []string{
		"On {node}, free the port or device, or load the kernel module, that the error names. The daemon retries automatically.",
		"If the address of the host has changed: muster swarm move --advertise-addr ADDRESS",
	}},
	{Cause: whypb.Cause_CAUSE_DNS_FAILED, Title: "DNS failed", Severity: SeverityError, Disables: true, Breaks: TaskTraffic, Explains: []whypb.Cause{whypb.Cause_CAUSE_LOOKUP_FAILED}, Remedies: []string{
		"On {node}, read resolver.log in the state directory, then kill the process \"muster resolver\" with SIGKILL. The daemon restarts it.",
	}},
	{Cause: whypb.Cause_CAUSE_STARTS_FAILING, Title: "containers do not start", Severity: SeverityError, Disables: true, Remedies: []string{
		"On {node}, follow the error in containerd/containerd.log in the state directory, and in dmesg. The node recovers automatically.",
	}},
	{Cause: whypb.Cause_CAUSE_NODE_UNWELL, Title: "node unwell", Severity: SeverityError, Disables: true, Remedies: []string{
		"Fix it on {node}, which then recovers automatically. To move its tasks: muster node update --availability drain {node}",
	}},
	{Cause: whypb.Cause_CAUSE_NODE_DISCONNECTED, Title: "node disconnected", Severity: SeverityError, Disables: true, Remedies: []string{
		"Check that {node} may connect to the control port of every manager; see its log for details: journalctl -u muster",
		"If the managers' addresses have changed, run on {node}: muster swarm move --remote-addr MANAGER",
	}},
}
