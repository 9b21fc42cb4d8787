package finding

import whypb "github.com/muster/muster/proto/why/v1"

const (
	verdictOK = whypb.Verdict_VERDICT_OK
	waiting   = whypb.Verdict_VERDICT_WAITING
	broken    = whypb.Verdict_VERDICT_BROKEN

	readLogs      = "Read its logs: muster service logs {service}"
	runDoctor     = "See all findings, on {node}: muster node doctor"
	printCommands = "To print the commands, on {node}: muster node doctor"
	removeNode    = "If it is permanently lost: muster node rm --force {node}"
	freeSpace     = "Free space on {node}, for example with muster image prune --all. The node recovers automatically."
	findUsage     = "List the containers, volumes, logs and images that use the space: muster system df --verbose"
)

// The remedies that "why" adds or replaces, depending on the evidence.
const (
	LogIn         = "Log in (muster login), and send the credentials: muster service update --with-registry-auth {service}"
	Promote       = "The canaries are waiting for you: muster service promote {service}"
	RollBack      = "Roll back: muster service rollback {service}"
	RollBackIfNew = "If it started with an update: muster service rollback {service}"
)

// Explanation is the part of a diagnosis that depends only on the cause.
type Explanation struct {
	Title   string
	Verdict whypb.Verdict
	// Remedies may contain the placeholders {node} and {service}.
	Remedies []string
}

// Explain returns the explanation of a cause, or the zero value if the cause is unknown.
func Explain(c whypb.Cause) Explanation { return causes[c] }

//nolint:gochecknoglobals // a constant table
var causes = map[whypb.Cause]Explanation{
	whypb.Cause_CAUSE_NONE:      {"ok", verdictOK, nil},
	whypb.Cause_CAUSE_COMPLETED: {"completed", verdictOK, nil},
	whypb.Cause_CAUSE_STOPPED:   {"stopped", verdictOK, nil},
	whypb.Cause_CAUSE_STARTING: {"starting", waiting, []string{
		"Wait, and watch it: muster service ps {service}",
	}},
	whypb.Cause_CAUSE_DEPENDENCY: {"waiting for a dependency", waiting, []string{
		"Diagnose the service that it is waiting for: muster service why SERVICE",
	}},
	whypb.Cause_CAUSE_BLOCKED: {"blocked", broken, []string{
		"Create the missing Kubernetes object, or remove the reference to it. The tasks then start automatically.",
	}},
	whypb.Cause_CAUSE_REHEARSAL: {"rehearsal", waiting, []string{
		"End the rehearsal on each of its nodes: muster swarm leave --force",
	}},
	whypb.Cause_CAUSE_NO_CAPACITY: {"no capacity", broken, []string{
		"Reserve less (--reserve-cpu, --reserve-memory), allow more replicas per node, scale down, or add a node.",
		"See which resources each node is missing: muster service explain {service}",
	}},
	whypb.Cause_CAUSE_NO_NODE_FITS: {"no node fits", broken, []string{
		"Drop the constraint (muster service update --constraint-rm), or label a node (muster node update --label-add).",
		"See why each node was rejected: muster service explain {service}",
	}},
	whypb.Cause_CAUSE_NO_NODE_AVAILABLE: {"no node available", broken, []string{
		"Bring the node back into service: muster node why {node}",
	}},
	whypb.Cause_CAUSE_PORT_TAKEN: {"port taken", broken, []string{
		"Publish another port, or stop the task or process that uses this one: see muster node ps {node}, and ss -ltunp there.",
		"A port in host mode allows one task per node; mode ingress has no such limit.",
	}},
	whypb.Cause_CAUSE_VOLUME_ELSEWHERE: {"volume elsewhere", broken, []string{
		"Let the task run on {node}, or move the data: muster volume move VOLUME --to NODE",
	}},
	whypb.Cause_CAUSE_VOLUME_UNAVAILABLE: {"volume unavailable", broken, []string{
		"See its location, tasks and access mode: muster volume inspect --pretty VOLUME",
	}},
	whypb.Cause_CAUSE_DATA_SPLIT: {"data split", waiting, []string{
		"Keep the tasks on the node with the right data, or accept separate data with the service label muster.allow-split=true.",
	}},
	whypb.Cause_CAUSE_RESTORE_FAILED: {"restore incomplete", waiting, []string{
		"Remove the cause, or select another backup or node: muster volume backups restore [--node NODE] VOLUME [BACKUP]",
		"Or give up the restore: muster volume backups restore --cancel VOLUME",
	}},
	whypb.Cause_CAUSE_NOT_PLACED: {"not placed", broken, []string{
		"See how the scheduler rates each node: muster service explain {service}",
	}},
	whypb.Cause_CAUSE_IMAGE_MISSING: {"image missing", broken, []string{
		"Correct the name or the tag: muster service update --image IMAGE {service}",
		"Or push the image, or load it on a node: muster image load -i FILE",
	}},
	whypb.Cause_CAUSE_REGISTRY_REFUSES: {"registry access denied", broken, []string{
		"Check the name: many registries return the same error for an image that does not exist.",
		LogIn,
	}},
	whypb.Cause_CAUSE_REGISTRY_UNREACHABLE: {"registry unreachable", broken, []string{
		"Check DNS, firewall and proxy of {node}; try it there: muster image pull IMAGE",
	}},
	whypb.Cause_CAUSE_WRONG_COMMAND: {"wrong command", broken, []string{
		"Specify an executable that exists in the image: muster service update --entrypoint PROGRAM --args ARGS {service}",
	}},
	whypb.Cause_CAUSE_CANNOT_START: {"cannot start", broken, []string{
		"Fix the cause given in the error, in the service or on {node}: muster service inspect --pretty {service}",
	}},
	whypb.Cause_CAUSE_EXITS_AT_ONCE: {"exits immediately", broken, []string{
		readLogs,
		"A service's process must stay in the foreground. If it is meant to exit, use a job: --mode replicated-job",
	}},
	whypb.Cause_CAUSE_CRASH_LOOP: {"crash loop", broken, []string{
		readLogs,
		RollBackIfNew,
	}},
	whypb.Cause_CAUSE_EXITED: {"exited", broken, []string{
		readLogs,
		"If it is not restarted automatically: muster service restart {service}",
	}},
	whypb.Cause_CAUSE_OUT_OF_MEMORY: {"out of memory", broken, []string{
		"Reduce its memory use, or raise the limit: muster service update --limit-memory SIZE {service}",
	}},
	whypb.Cause_CAUSE_UNHEALTHY: {"unhealthy", broken, []string{
		"Fix the problem that the health check reports, or the check itself (--health-cmd).",
		"If the process is only slow to start: muster service update --health-start-period DURATION {service}",
	}},
	whypb.Cause_CAUSE_NOT_READY: {"not ready", broken, []string{
		"Fix the problem that the readiness check reports. The task gets connections as soon as it passes.",
	}},
	whypb.Cause_CAUSE_NOT_LISTENING: {"not listening", broken, []string{
		"Make the process listen on 0.0.0.0 rather than localhost, or publish the port that it does listen on.",
		"For IPv6 clients, it must also listen on [::].",
	}},
	whypb.Cause_CAUSE_ROLLING_OUT: {"rolling out", waiting, []string{
		"Wait, and watch it: muster service ps {service}",
	}},
	whypb.Cause_CAUSE_ROLLOUT_PAUSED: {"rollout paused", broken, []string{
		RollBack,
		"To go forward, fix it with another update, or continue as is: muster service resume {service}",
	}},
	whypb.Cause_CAUSE_ROLLED_BACK: {"rolled back", verdictOK, []string{
		"See the attempted update: muster service history {service}",
	}},
	whypb.Cause_CAUSE_RUN_TOO_LONG: {"run too long", broken, []string{
		readLogs,
		"Limit the time of a run, or run it less often: muster service update --run-timeout DURATION {service}",
	}},
	whypb.Cause_CAUSE_RUN_TIMED_OUT: {"run timed out", broken, []string{
		readLogs,
		"If it only needs more time: muster service update --run-timeout DURATION {service}",
		"Start another run: muster service run {service}",
	}},
	whypb.Cause_CAUSE_ROUTE_CERTIFICATE_PENDING: {"certificate pending", waiting, []string{
		"Wait, and watch it: muster route ls",
	}},
	whypb.Cause_CAUSE_ROUTE_ORDER_FAILED: {"certificate order failed", broken, []string{
		"Without a DNS challenge, the host must resolve to nodes of this cluster, and the certificate authority must reach their port 80 or 443.",
		"The order is retried automatically. To retry it now: muster route retry HOST",
		"For a host that is not public, use tls=internal or tls=SECRET.",
	}},
	whypb.Cause_CAUSE_ROUTE_CERTIFICATE_INVALID: {"route certificate invalid", broken, []string{
		"Check the clock. If the certificate is in a secret, replace it: muster secret update SECRET FILE",
	}},
	whypb.Cause_CAUSE_ROUTE_CERTIFICATE_EXPIRING: {"route certificate expiring", verdictOK, []string{
		"Replace the certificate: muster secret update SECRET FILE",
	}},
	whypb.Cause_CAUSE_ROUTE_AUTH_SERVER_MISSING: {"authentication server missing", broken, []string{
		"Create or start that service, or name another in the route's forward-auth.",
	}},
	whypb.Cause_CAUSE_ROUTE_FAILING: {"route failing", broken, []string{
		"See the failed requests: muster route logs --status 5xx --status canceled --service {service}",
		readLogs,
	}},
	whypb.Cause_CAUSE_QUORUM_AT_RISK: {"quorum at risk", broken, []string{
		"See the managers and their failure tolerance: muster swarm health",
	}},
	whypb.Cause_CAUSE_ROLE_CHANGE_STUCK: {"role change stuck", broken, []string{
		"Diagnose the node: muster node why {node}",
	}},
	whypb.Cause_CAUSE_MANAGER_LAGGING: {"manager lagging", broken, []string{
		"Compare it with the other managers: muster swarm health",
	}},
	whypb.Cause_CAUSE_MANAGER_DISK: {"manager disk", broken, []string{
		"Check the disk of the state directory on {node}, and the daemon's log: journalctl -u muster",
	}},
	whypb.Cause_CAUSE_CERTIFICATE_EXPIRING: {"certificate expiring", broken, []string{
		"Check the clocks. To replace the root and all node certificates: muster swarm ca --rotate",
	}},
	whypb.Cause_CAUSE_VOLUME_PROTECTION_UNUSABLE: {"volume protection unusable", broken, []string{
		"Correct or remove the setting; see which settings apply: muster volume inspect --pretty VOLUME",
	}},
	whypb.Cause_CAUSE_MIXED_VERSIONS: {"mixed versions", broken, []string{
		"Install the same version on all nodes, and finish the upgrade: muster swarm upgrade",
	}},
	whypb.Cause_CAUSE_VOLUME_BACKUP_FAILED: {"volume backup failed", broken, []string{
		"The leader keeps trying. After the repair, store a backup: muster volume backups create VOLUME",
	}},
	whypb.Cause_CAUSE_VOLUME_BACKUP_LATE: {"volume backup late", broken, []string{
		"Store a backup, and follow its progress: muster volume backups create VOLUME",
	}},
	whypb.Cause_CAUSE_VOLUME_BACKUP_SHRUNK: {"volume backup shrunk", broken, []string{
		"If data was lost, restore the held backup: muster volume backups restore VOLUME BACKUP",
		"If the change was intended: muster volume backups accept VOLUME",
	}},
	whypb.Cause_CAUSE_BACKUP_CHECK_FAILED: {"backup check failed", broken, []string{
		"Repair a damaged repository with restic, or move it away. For its location: muster volume backups key VOLUME",
		"Then store a backup, which repeats the check: muster volume backups create VOLUME",
	}},
	whypb.Cause_CAUSE_BACKUP_TEST_FAILED: {"backup test failed", broken, []string{
		"Check the live data and the test's command. Then store another backup: muster volume backups create VOLUME",
		"Test that backup: muster volume backups test VOLUME",
	}},
	whypb.Cause_CAUSE_BACKUP_TEST_BLOCKED: {"backup test blocked", broken, []string{
		"The backup may be intact, and the leader keeps trying. After the repair, test it: muster volume backups test VOLUME",
	}},
	whypb.Cause_CAUSE_BACKUP_CLEANUP_FAILED: {"backup cleanup failed", broken, []string{
		"The leader keeps trying. Check that all nodes can read and delete at the destination: muster swarm backup schedule show",
	}},
	whypb.Cause_CAUSE_BACKUP_DESTINATION_SHARED: {"backup destination shared", broken, []string{
		"Shut down the cluster that is only a copy, or remove its schedule there: muster swarm backup schedule rm",
		"Then, on the cluster that stays: muster swarm backup schedule run --acknowledge",
	}},
	whypb.Cause_CAUSE_BACKUP_MISSING: {"backup missing", broken, []string{
		"Find what deletes backups, such as a lifecycle rule, a script, a lost mount or a copy of this cluster.",
		"Then store new backups: muster swarm backup schedule run --acknowledge",
	}},
	whypb.Cause_CAUSE_BACKUP_FAILED: {"backup failed", broken, []string{
		"Check the destination and the time of the next attempt: muster swarm backup schedule show",
		"After the repair, store a backup: muster swarm backup schedule run",
	}},
	whypb.Cause_CAUSE_RESTRICTION_UNENFORCED: {"restriction not enforced", broken, []string{
		"List the affected objects: kubectl get events --all-namespaces",
	}},
	whypb.Cause_CAUSE_OVERLAY_UNENCRYPTED: {"overlay unencrypted", broken, []string{
		"Unpublish all ports, encrypt the data path, and publish them again:",
		"muster network rm ingress && muster network create --ingress --opt encrypted ingress",
	}},
	whypb.Cause_CAUSE_NO_QUORUM: {"no quorum", broken, []string{
		"Check another manager too: this one may be the one that is cut off.",
		"Bring the missing managers back. Until then tasks keep running, but nothing is changed or replaced.",
		"Only if they are permanently lost, on one remaining manager: muster swarm recover",
	}},
	whypb.Cause_CAUSE_CERTIFICATE_EXPIRED: {"certificate expired", broken, []string{
		"Check the clocks. A manager renews its own certificate; a worker has to join again:",
		"on {node} run muster swarm leave --force, then the command that muster swarm join-token worker prints on a manager.",
	}},
	whypb.Cause_CAUSE_CERTIFICATE_REFUSED: {"certificate refused", broken, []string{
		"On {node}, check the clock (date) and that it still belongs to this cluster (muster info, muster node ls).",
	}},
	whypb.Cause_CAUSE_DAEMON_STOPPED: {"daemon stopped", broken, []string{
		"On {node}: systemctl start muster. If it runs, see whether it is in a cluster: muster info",
		"A manager that is locked also refuses connections. On {node}: muster swarm unlock",
	}},
	whypb.Cause_CAUSE_NODE_UNREACHABLE: {"node unreachable", broken, []string{
		"Check power, network and firewall of {node}. If you can log in there: muster node why self",
		removeNode,
	}},
	whypb.Cause_CAUSE_NODE_DISCONNECTED: {"node disconnected", broken, []string{
		"Check that {node} may connect to the control port of every manager; see its log for details: journalctl -u muster",
	}},
	whypb.Cause_CAUSE_DISK_FULL: {"disk full", broken, []string{
		freeSpace,
		findUsage,
	}},
	whypb.Cause_CAUSE_DISK_PRESSURE: {"disk nearly full", broken, []string{
		freeSpace,
		findUsage,
	}},
	whypb.Cause_CAUSE_RECEIVER_FAILING: {"notifications not delivered", waiting, []string{
		"Fix the receiver, then check it: muster notify test NAME. To change its URL, remove it and add it again.",
	}},
	whypb.Cause_CAUSE_KERNEL_UNSUPPORTED: {"kernel unsupported", broken, []string{
		"Install the missing modules on {node}, or boot a kernel that has them. If {node} is a container, load them on its host.",
	}},
	whypb.Cause_CAUSE_KERNEL_FEATURE_MISSING: {"kernel feature missing", broken, []string{
		"Boot {node} with a kernel that has the feature.",
	}},
	whypb.Cause_CAUSE_FILE_SYSTEM_UNSUPPORTED: {"file system unsupported", broken, []string{
		"Stop the daemon of {node}, move its state directory to ext4, XFS or Btrfs, and start it again.",
	}},
	whypb.Cause_CAUSE_CONTAINERD_DAMAGED: {"containerd damaged", broken, []string{
		"On {node}, stop the daemon, rename containerd/root and delete build in the state directory, and start the daemon.",
		"Volumes are kept, and services fetch their images again. Load or build other images again, and recreate standalone containers.",
	}},
	whypb.Cause_CAUSE_CONTAINERD_HUNG: {"containerd hung", broken, []string{
		"On {node}, read containerd/containerd.log in the state directory, then kill containerd with SIGKILL.",
		"The daemon restarts the containerd that it manages, and containers keep running.",
	}},
	whypb.Cause_CAUSE_STATE_UNWRITABLE: {"state directory unwritable", broken, []string{
		"On {node}, look for disk errors (dmesg), and make the file system writable again (mount -o remount,rw).",
	}},
	whypb.Cause_CAUSE_SOCKET_LOST: {"socket lost", broken, []string{
		"On {node}, make the run directory writable. The daemon then recreates its socket.",
	}},
	whypb.Cause_CAUSE_SUBNET_CONFLICT: {"subnet conflict", broken, []string{
		"On {node}, remove the overlapping address or route (ip address del, ip route del).",
	}},
	whypb.Cause_CAUSE_DATA_PLANE_FAILED: {"data plane failed", broken, []string{
		"On {node}, free the port or device, or load the kernel module, that the error names. The daemon retries automatically.",
		"If the address of the host has changed: muster swarm move --advertise-addr ADDRESS",
	}},
	whypb.Cause_CAUSE_DNS_FAILED: {"DNS failed", broken, []string{
		"On {node}, read resolver.log in the state directory, then kill the process \"muster resolver\" with SIGKILL. The daemon restarts it.",
	}},
	whypb.Cause_CAUSE_SUBNET_OVERLAP: {"subnet overlap", broken, []string{
		"On {node}, remove or narrow the overlapping address or route, or recreate the network with another --subnet.",
	}},
	whypb.Cause_CAUSE_ENCRYPTION_FAILED: {"encryption failed", broken, []string{
		"On {node}, free port 7947/udp, and provide WireGuard (modprobe wireguard) or /dev/net/tun. The daemon retries automatically.",
	}},
	whypb.Cause_CAUSE_PROXY_FAILED: {"proxy failed", broken, []string{
		"On {node}, stop any other process that listens on port 80 or 443 (ss -ltnp). For other errors, read proxy.log in the state directory.",
	}},
	whypb.Cause_CAUSE_WAKE_FAILED: {"wake-up failed", broken, []string{
		"On {node}, load the kernel modules (modprobe -a nfnetlink_queue nft_queue), and stop any other user of the netfilter queue.",
	}},
	whypb.Cause_CAUSE_TASKS_UNTRACKED: {"tasks untracked", broken, []string{
		"List the tasks (muster node ps {node}), and replace them: muster service update --force SERVICE",
	}},
	whypb.Cause_CAUSE_LOG_DELIVERY_FAILED: {"log delivery failed", broken, []string{
		"Start the log collector, or correct its address: muster service update --log-opt KEY=VALUE SERVICE",
	}},
	whypb.Cause_CAUSE_CDI_SPEC_INVALID: {"CDI spec invalid", broken, []string{
		"On {node}, correct or delete the file.",
	}},
	whypb.Cause_CAUSE_RECORD_DAMAGED: {"record damaged", broken, []string{
		"On {node}, restore the file and restart the daemon, or remove the container or network and create it again.",
	}},
	whypb.Cause_CAUSE_GOSSIP_FAILED: {"gossip failed", broken, []string{
		"On {node}, stop the process that uses the port (ss -ltunp), or start the daemon with another --gossip-port.",
	}},
	whypb.Cause_CAUSE_GOSSIP_BLOCKED: {"gossip blocked", broken, []string{
		"Open the gossip port between the nodes, for TCP and UDP, in security groups too.",
	}},
	whypb.Cause_CAUSE_PROMOTION_FAILED: {"promotion failed", broken, []string{
		"Let the other managers connect to the control port of {node}, or demote it: muster node demote {node}",
	}},
	whypb.Cause_CAUSE_REKEY_FAILED: {"rekey failed", broken, []string{
		"Free space in the state directory of {node}. The daemon retries automatically, and logs the error: journalctl -u muster",
	}},
	whypb.Cause_CAUSE_STATE_DIVERGED: {"state diverged", broken, []string{
		"Replace the manager that you trust less: demote it (muster node demote), and promote it again.",
	}},
	whypb.Cause_CAUSE_NODE_LOCKED: {"node locked", broken, []string{
		"On {node}: muster swarm unlock",
	}},
	whypb.Cause_CAUSE_NODE_EXCLUDED: {"node excluded", broken, []string{
		"Unless the error names another fix, run muster swarm leave --force on {node}, and join again.",
	}},
	whypb.Cause_CAUSE_NODE_UNWELL: {"node unwell", broken, []string{
		"Fix it on {node}, which then recovers automatically. To move its tasks: muster node update --availability drain {node}",
	}},
	whypb.Cause_CAUSE_CLOCK_SKEW: {"clock skew", broken, []string{
		"Synchronize the clock of {node}: timedatectl set-ntp true. Log ordering, schedules and certificates depend on it.",
	}},
	whypb.Cause_CAUSE_STANDBY_STALE: {"stale standby", waiting, []string{
		"Remove the cause, or choose another node: muster volume update --standby NODE VOLUME",
		"If the volume's node or data is lost: muster volume failover VOLUME",
	}},
	whypb.Cause_CAUSE_STANDBY_ORPHANED: {"orphaned standby", waiting, []string{
		"On {node}, turn it into a volume before a service starts without its data: muster volume standby restore STANDBY",
		"If the data is not needed, on {node}: muster volume standby rm STANDBY",
	}},
	whypb.Cause_CAUSE_STAGING_SPACE_LOW: {"little space for backups", waiting, []string{
		"Free space on {node}, or put its state directory on a larger disk, or on XFS or Btrfs, where the copy needs no space.",
		"Or move the volume to another node: muster volume move --to NODE VOLUME",
		"Or back up only a dump that a muster.snapshot.pre hook writes to another volume.",
	}},
	whypb.Cause_CAUSE_NODE_INACTIVE: {"not active", verdictOK, []string{
		"To give it tasks again: muster node update --availability active {node}",
	}},
	whypb.Cause_CAUSE_NODE_WARNING: {"node warning", broken, []string{
		runDoctor,
	}},
	whypb.Cause_CAUSE_FORWARD_DROP: {"FORWARD drop", broken, []string{
		"Allow forwarding from and to the devices mu0, mu1, mt*, muster0 and mb-* in the firewall of {node}.",
		printCommands,
	}},
	whypb.Cause_CAUSE_TUNNEL_CLOSED: {"tunnel port closed", broken, []string{
		"Open the port between the nodes, in both directions and for packets of any state, in security groups too.",
	}},
	whypb.Cause_CAUSE_BEHIND_NAT: {"behind NAT", broken, []string{
		"With 1:1 NAT, as in most clouds, join the translated node again with --advertise-addr and --data-path-addr set to its public address.",
		"A node without inbound ports needs a cluster that was created with muster swarm init --encrypt-data-path.",
	}},
	whypb.Cause_CAUSE_ADDRESS_FAMILY: {"address families differ", broken, []string{
		"Join the node again with --advertise-addr and --data-path-addr in the address family of the managers.",
	}},
	whypb.Cause_CAUSE_PEER_UNREACHABLE: {"no path between nodes", broken, []string{
		"Nodes do not relay traffic. Repair the route or firewall between the two, or give one of them a public address.",
	}},
	whypb.Cause_CAUSE_MTU_TOO_LARGE: {"MTU too large", broken, []string{
		"Lower the MTU of the nodes' network devices to the path MTU (ip link set DEVICE mtu SIZE), or repair the path.",
	}},
	whypb.Cause_CAUSE_ROUTE_DIVERTED: {"route diverted", broken, []string{
		"On {node}, delete the conflicting route, or give the routing rules of the VPN a priority number above 4793 (ip rule).",
		runDoctor,
	}},
	whypb.Cause_CAUSE_MESH_DRIFT: {"mesh drift", broken, []string{
		"Look for software on {node} that keeps changing routes or nftables.",
		runDoctor,
	}},
	whypb.Cause_CAUSE_NETWORK_FAULT: {"network fault", broken, []string{
		runDoctor,
		"Follow one connection: muster network trace SERVICE NAME:PORT",
	}},
}
