package finding

import whypb "github.com/muster/muster/proto/why/v1"

// starved are the effects of a host on which processes cannot start or run.
var starved = []whypb.Cause{whypb.Cause_CAUSE_CONTAINERD_HUNG, whypb.Cause_CAUSE_STARTS_FAILING} //nolint:gochecknoglobals // a constant table

// droppedFlows are the effects of a host that drops the first packet of each connection.
var droppedFlows = []whypb.Cause{ //nolint:gochecknoglobals // a constant table
	whypb.Cause_CAUSE_CONNECTIONS_FAILING, whypb.Cause_CAUSE_LOOKUP_FAILED, whypb.Cause_CAUSE_PACKET_LOSS, whypb.Cause_CAUSE_PORT_UNREACHABLE,
}

// hostKinds are the other faults of a node that still runs tasks.
var hostKinds = []Kind{ //nolint:gochecknoglobals // a constant table
	{Cause: whypb.Cause_CAUSE_CLOCK_SKEW, Title: "clock skew", Severity: SeverityError, WarningIf: Unproven, Remedies: []string{
		"Synchronize the clock of {node}: timedatectl set-ntp true. Log ordering, schedules and certificates depend on it.",
	}},
	{Cause: whypb.Cause_CAUSE_DISK_PRESSURE, Title: "disk nearly full", Severity: SeverityWarning, Remedies: []string{
		freeSpace,
		findUsage,
	}},
	{Cause: whypb.Cause_CAUSE_RUN_DIRECTORY_PRESSURE, Title: "run directory pressure", Severity: SeverityError, WarningIf: StillWorks, FailsTasks: true, Explains: starved, Remedies: []string{
		"On {node}, delete files from that file system (du -x /run), or enlarge it: mount -o remount,size=SIZE,nr_inodes=N /run",
	}},
	{Cause: whypb.Cause_CAUSE_MEMORY_PRESSURE, Title: "memory pressure", Severity: SeverityWarning, ErrorIf: Harm, FailsTasks: true, Explains: starved, Remedies: []string{
		"Limit or stop the largest users of memory on {node} (muster stats; muster service update --limit-memory SIZE SERVICE), or add memory.",
	}},
	{Cause: whypb.Cause_CAUSE_CONNTRACK_PRESSURE, Title: "conntrack pressure", Severity: SeverityWarning, ErrorIf: Harm, Explains: droppedFlows, Remedies: []string{
		"On {node}, raise the limit (sysctl -w net.netfilter.nf_conntrack_max=N), and keep it in /etc/sysctl.d. Or make clients reuse connections.",
	}},
	{Cause: whypb.Cause_CAUSE_PID_PRESSURE, Title: "PID pressure", Severity: SeverityWarning, ErrorIf: Harm, FailsTasks: true, Explains: starved, Remedies: []string{
		"Restart or limit the largest user (muster service update --limit-pids N SERVICE), or raise the limit on {node} with sysctl or TasksMax.",
	}},
	{Cause: whypb.Cause_CAUSE_OPEN_FILE_PRESSURE, Title: "open file pressure", Severity: SeverityWarning, ErrorIf: Harm, FailsTasks: true, Explains: starved, Remedies: []string{
		"Restart the largest user, or raise the limit on {node}: sysctl -w fs.file-max=N, or LimitNOFILE in systemctl edit muster and a restart.",
	}},
	{Cause: whypb.Cause_CAUSE_INOTIFY_PRESSURE, Title: "inotify pressure", Severity: SeverityWarning, ErrorIf: Harm, Remedies: []string{
		"On {node}, raise the limit (sysctl -w NAME=N), and keep it in /etc/sysctl.d. Or restart the largest user.",
	}},
	{Cause: whypb.Cause_CAUSE_KERNEL_FEATURE_MISSING, Title: "kernel feature missing", Severity: SeverityWarning, Incidental: true, Remedies: []string{
		"Boot {node} with a kernel that has the feature.",
	}},
	{Cause: whypb.Cause_CAUSE_SUBNET_OVERLAP, Title: "subnet overlap", Severity: SeverityWarning, Incidental: true, Remedies: []string{
		"On {node}, remove or narrow the overlapping address or route, or recreate the network with another --subnet.",
	}},
	{Cause: whypb.Cause_CAUSE_VOLUME_LEASE_EXPIRED, Title: "volume lease expired", Severity: SeverityError, Explains: []whypb.Cause{whypb.Cause_CAUSE_CONNECTIONS_FAILING}, Remedies: []string{
		"Restore the connection from {node} to the managers, or to the control port of the standby's node.",
		"The writers then resume, unless the volume has failed over.",
		"Or lift the fence on {node}, which risks two writers unless the standby's node or the quorum is really down: muster volume unfence {volume}",
	}},
	{Cause: whypb.Cause_CAUSE_PROXY_FAILED, Title: "proxy failed", Severity: SeverityError, Breaks: RouteTraffic, Explains: []whypb.Cause{whypb.Cause_CAUSE_PORT_UNREACHABLE}, Remedies: []string{
		"On {node}, stop any other process that listens on port 80 or 443 (ss -ltnp). For other errors, read proxy.log in the state directory.",
	}},
	{Cause: whypb.Cause_CAUSE_MOUNT_FAILING, Title: "mount failing", Severity: SeverityError, Incidental: true, Remedies: []string{
		"On {node}, check the file system and its disk or server (findmnt -T PATH, df, dmesg). After restoring the path or mounting it again, restart the container.",
	}},
	{Cause: whypb.Cause_CAUSE_PROCESS_STUCK, Title: "process stuck", Severity: SeverityError, Incidental: true, Remedies: []string{
		"On {node}, resume a stopped process: kill -CONT PID. For a blocked one, check its disk or file server (/proc/PID/stack, dmesg).",
		"To thaw a frozen cgroup, write 0 to its cgroup.freeze, or THAWED to its freezer.state.",
	}},
	{Cause: whypb.Cause_CAUSE_LIMIT_REACHED, Title: "container limit reached", Severity: SeverityWarning, ErrorIf: Harm, Incidental: true, Remedies: []string{
		"Look for a leak (on {node}: muster stats), and restart the container. Or raise the limit: --limit-cpu, --limit-pids, --limit-memory, --ulimit, or the size of the tmpfs.",
	}},
	{Cause: whypb.Cause_CAUSE_WAKE_FAILED, Title: "wake-up failed", Severity: SeverityError, Breaks: WakeTraffic, Remedies: []string{
		"On {node}, load the kernel modules (modprobe -a nfnetlink_queue nft_queue), and stop any other user of the netfilter queue.",
	}},
	{Cause: whypb.Cause_CAUSE_TASKS_UNTRACKED, Title: "tasks untracked", Severity: SeverityWarning, Incidental: true, Remedies: []string{
		"List the tasks (muster node ps {node}), and replace them: muster service update --force {service}",
	}},
	{Cause: whypb.Cause_CAUSE_LOG_DELIVERY_FAILED, Title: "log delivery failed", Severity: SeverityWarning, Incidental: true, Remedies: []string{
		"Start the log collector, or correct its address: muster service update --log-opt KEY=VALUE {service}",
	}},
	{Cause: whypb.Cause_CAUSE_CDI_SPEC_INVALID, Title: "CDI spec invalid", Severity: SeverityWarning, Incidental: true, Remedies: []string{
		"On {node}, correct or delete the file.",
	}},
	{Cause: whypb.Cause_CAUSE_RECORD_DAMAGED, Title: "record damaged", Severity: SeverityWarning, Incidental: true, Remedies: []string{
		"On {node}, restore the file and restart the daemon, or remove the container or network and create it again.",
	}},
	{Cause: whypb.Cause_CAUSE_STANDBY_ORPHANED, Title: "orphaned standby", Verdict: waiting, Severity: SeverityWarning, Incidental: true, Remedies: []string{
		"On {node}, turn it into a volume before a service starts without its data: muster volume standby restore {standby}",
		"If the data is not needed, on {node}: muster volume standby rm {standby}",
	}},
	{Cause: whypb.Cause_CAUSE_STAGING_SPACE_LOW, Title: "little space for backups", Verdict: waiting, Severity: SeverityWarning, ErrorIf: Imminent, Incidental: true, Remedies: []string{
		"Free space on {node}, or put its state directory on a larger disk, or on XFS or Btrfs, where the copy needs no space.",
		"Or move the volume to another node: muster volume move --to NODE {volume}",
		"Or back up only a dump that a muster.snapshot.pre hook writes to another volume.",
	}},
	{Cause: whypb.Cause_CAUSE_GOSSIP_FAILED, Title: "gossip failed", Severity: SeverityWarning, Incidental: true, Remedies: []string{
		"On {node}, stop the process that uses the port (ss -ltunp), or start the daemon with another --gossip-port.",
	}},
	{Cause: whypb.Cause_CAUSE_GOSSIP_BLOCKED, Title: "gossip blocked", Severity: SeverityWarning, Incidental: true, Remedies: []string{
		"Open the gossip port between the nodes, for TCP and UDP, in security groups too.",
	}},
	{Cause: whypb.Cause_CAUSE_PROMOTION_FAILED, Title: "promotion failed", Severity: SeverityWarning, Incidental: true, Remedies: []string{
		"Let the other managers connect to the control port of {node}, or demote it: muster node demote {node}",
	}},
	{Cause: whypb.Cause_CAUSE_REKEY_FAILED, Title: "rekey failed", Severity: SeverityWarning, Incidental: true, Remedies: []string{
		"Free space in the state directory of {node}. The daemon retries automatically, and logs the error: journalctl -u muster",
	}},
	{Cause: whypb.Cause_CAUSE_STATE_DIVERGED, Title: "state diverged", Severity: SeverityWarning, Incidental: true, Remedies: []string{
		"Replace the manager that you trust less: demote it (muster node demote), and promote it again.",
	}},
	{Cause: whypb.Cause_CAUSE_TASKS_FAILING, Title: "tasks fail on one node", Severity: SeverityWarning, ErrorIf: Harm, Incidental: true, Remedies: []string{
		"Read the errors (muster node ps {node}), and compare {node} with the other nodes: mounted paths, registry access, muster image verify.",
		"After a repair, start such a task there: muster service update --force {service}",
	}},
	{Cause: whypb.Cause_CAUSE_CONTAINER_FAILING, Title: "container failing", Severity: SeverityError, WarningIf: Unproven, Incidental: true, Remedies: []string{
		"On {node}, read its logs (muster logs {container}) and its state (muster inspect {container}). If it is not needed: muster rm --force {container}",
	}},
	{Cause: whypb.Cause_CAUSE_NODE_WARNING, Title: "node warning", Severity: SeverityWarning, Incidental: true, Remedies: []string{
		runDoctor,
	}},
}
