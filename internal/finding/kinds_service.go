package finding

import (
	"time"

	whypb "github.com/muster/muster/proto/why/v1"
)

// serviceKinds are about services, tasks and routes.
var serviceKinds = []Kind{ //nolint:gochecknoglobals // a constant table
	{Cause: whypb.Cause_CAUSE_NONE, Title: "ok", Verdict: verdictOK},
	{Cause: whypb.Cause_CAUSE_COMPLETED, Title: "completed", Verdict: verdictOK},
	{Cause: whypb.Cause_CAUSE_STOPPED, Title: "stopped", Verdict: verdictOK},
	{Cause: whypb.Cause_CAUSE_STARTING, Title: "starting", Verdict: waiting, Remedies: []string{
		"Wait, and watch it: muster service ps {service}",
	}},
	{Cause: whypb.Cause_CAUSE_DEPENDENCY, Title: "waiting for a dependency", Verdict: waiting, Remedies: []string{
		"Diagnose the service that it is waiting for: muster service why SERVICE",
		"If only the order of a deploy holds it, start it anyway: muster service resume --ignore-order {service}",
	}},
	{Cause: whypb.Cause_CAUSE_BLOCKED, Title: "blocked", Severity: SeverityError, WarningIf: StillWorks, Remedies: []string{
		"Create the missing Kubernetes object, or remove the reference to it. The tasks then start automatically.",
	}},
	{Cause: whypb.Cause_CAUSE_NO_CAPACITY, Title: "no capacity", Severity: SeverityError, WarningIf: StillWorks, Remedies: []string{
		"Reserve less (--reserve-cpu, --reserve-memory), allow more replicas per node, scale down, or add a node.",
		"See which resources each node is missing: muster service explain {service}",
	}},
	{Cause: whypb.Cause_CAUSE_NO_NODE_FITS, Title: "no node fits", Severity: SeverityError, WarningIf: StillWorks | Unproven, Remedies: []string{
		"Drop the constraint (muster service update --constraint-rm), or label a node (muster node update --label-add).",
		"See why each node was rejected: muster service explain {service}",
	}},
	{Cause: whypb.Cause_CAUSE_NO_NODE_AVAILABLE, Title: "no node available", Severity: SeverityError, WarningIf: StillWorks, Remedies: []string{
		"Bring the node back into service: muster node why {node}",
	}},
	{Cause: whypb.Cause_CAUSE_VOLUME_ELSEWHERE, Title: "volume elsewhere", Severity: SeverityError, WarningIf: StillWorks, Remedies: []string{
		"Let the task run on {node}, or move the data: muster volume move {volume} --to NODE",
	}},
	{Cause: whypb.Cause_CAUSE_VOLUME_UNAVAILABLE, Title: "volume unavailable", Severity: SeverityError, WarningIf: StillWorks, Remedies: []string{
		"See its location, tasks and access mode: muster volume inspect --pretty {volume}",
	}},
	{Cause: whypb.Cause_CAUSE_DATA_SPLIT, Title: "data split", Verdict: waiting, Severity: SeverityWarning, Remedies: []string{
		"Keep the tasks on the node with the right data, or accept separate data with the service label muster.allow-split=true.",
	}},
	{Cause: whypb.Cause_CAUSE_REPLICAS_ON_ONE_NODE, Title: "replicas on one node", Verdict: waiting, Severity: SeverityWarning, Remedies: []string{
		"Rebalance the service. Its label muster.rebalance=auto does that whenever a node returns, and muster.rebalance=off accepts the risk.",
	}},
	{Cause: whypb.Cause_CAUSE_AFFINITY_VIOLATED, Title: "affinity violated", Verdict: waiting, Severity: SeverityWarning, Remedies: []string{
		"An affinity applies only when a task is placed. Replace the tasks (muster service update --force), or remove the affinity (--affinity-rm).",
	}},
	{Cause: whypb.Cause_CAUSE_NOT_PLACED, Title: "not placed", Severity: SeverityError, WarningIf: StillWorks, Delay: time.Minute, Remedies: []string{
		"See how the scheduler rates each node: muster service explain {service}",
	}},
	{Cause: whypb.Cause_CAUSE_IMAGE_MISSING, Title: "image missing", Severity: SeverityError, Remedies: []string{
		"Correct the name or the tag: muster service update --image IMAGE {service}",
		"Or push the image, or load it on a node: muster image load -i FILE",
	}},
	{Cause: whypb.Cause_CAUSE_REGISTRY_REFUSES, Title: "registry access denied", Severity: SeverityError, Remedies: []string{
		"Check the name: many registries return the same error for an image that does not exist.",
		LogIn,
	}},
	{Cause: whypb.Cause_CAUSE_REGISTRY_UNREACHABLE, Title: "registry unreachable", Severity: SeverityError, Remedies: []string{
		"Check DNS, firewall and proxy of {node}; try it there: muster image pull {image}",
	}},
	{Cause: whypb.Cause_CAUSE_WRONG_COMMAND, Title: "wrong command", Severity: SeverityError, Remedies: []string{
		"Specify an executable that exists in the image: muster service update --entrypoint PROGRAM --args ARGS {service}",
	}},
	{Cause: whypb.Cause_CAUSE_CANNOT_START, Title: "cannot start", Severity: SeverityError, Remedies: []string{
		"Fix the cause given in the error, in the service or on {node}: muster service inspect --pretty {service}",
	}},
	{Cause: whypb.Cause_CAUSE_TASK_STUCK, Title: "task stuck", Verdict: waiting, Severity: SeverityWarning, ErrorIf: Harm, Remedies: []string{
		"See the task's state and message: muster service ps {service}",
		runDoctor,
	}},
	{Cause: whypb.Cause_CAUSE_EXITS_AT_ONCE, Title: "exits immediately", Severity: SeverityError, WarningIf: Unproven, Remedies: []string{
		readLogs,
		"Fix the error that it reports. Common causes are a missing variable or file, and an unreachable dependency.",
	}},
	{Cause: whypb.Cause_CAUSE_CRASH_LOOP, Title: "crash loop", Severity: SeverityError, WarningIf: Unproven, Remedies: []string{
		readLogs,
		RollBackIfNew,
	}},
	{Cause: whypb.Cause_CAUSE_EXITED, Title: "exited", Severity: SeverityError, Remedies: []string{
		readLogs,
		"If it is not restarted automatically: muster service restart {service}",
	}},
	{Cause: whypb.Cause_CAUSE_OUT_OF_MEMORY, Title: "out of memory", Severity: SeverityError, Remedies: []string{
		"Reduce its memory use, or raise the limit: muster service update --limit-memory SIZE {service}",
	}},
	{Cause: whypb.Cause_CAUSE_UNHEALTHY, Title: "unhealthy", Severity: SeverityError, Remedies: []string{
		"Fix the problem that the health check reports, or the check itself (--health-cmd).",
		"If the process is only slow to start: muster service update --health-start-period DURATION {service}",
	}},
	{Cause: whypb.Cause_CAUSE_NOT_READY, Title: "not ready", Severity: SeverityError, WarningIf: Unproven, Delay: time.Minute, Remedies: []string{
		"Fix the problem that the readiness check reports. The task gets connections as soon as it passes.",
	}},
	{Cause: whypb.Cause_CAUSE_ROLLING_OUT, Title: "rolling out", Verdict: waiting, Remedies: []string{
		"Wait, and watch it: muster service ps {service}",
	}},
	{Cause: whypb.Cause_CAUSE_ROLLOUT_PAUSED, Title: "rollout paused", Severity: SeverityError, Remedies: []string{
		RollBack,
		"To go forward, fix it with another update, or continue as is: muster service resume {service}",
	}},
	{Cause: whypb.Cause_CAUSE_ROLLED_BACK, Title: "rolled back", Verdict: verdictOK, Severity: SeverityWarning, Remedies: []string{
		"See the attempted update: muster service history {service}",
	}},
	{Cause: whypb.Cause_CAUSE_IMAGE_OUTDATED, Title: "new image", Verdict: verdictOK, Severity: SeverityWarning, Remedies: []string{
		"See all new versions: muster image updates",
		"Apply this one now: muster service update-image {service}",
	}},
	{Cause: whypb.Cause_CAUSE_IMAGE_CHECK_FAILED, Title: "image check failed", Verdict: verdictOK, Severity: SeverityWarning, Remedies: []string{
		"The service keeps its image. The leader checks again every 5 minutes, or when the registry allows it.",
		"If the registry rejects the login, run muster login, and then: muster service update --with-registry-auth {service}",
	}},
	{Cause: whypb.Cause_CAUSE_IMAGE_GONE, Title: "image gone", Verdict: verdictOK, Severity: SeverityWarning, Delay: time.Minute, Remedies: []string{
		"Switch to the tag's current image: muster service update --image NAME:TAG {service}",
		"Or free disk space on another node of the same platform, which then gets a copy.",
	}},
	{Cause: whypb.Cause_CAUSE_REGISTRY_LOGIN_REJECTED, Title: "registry login rejected", Verdict: verdictOK, Severity: SeverityWarning, Remedies: []string{
		LogIn,
		"Or remove the login: muster service update --registry-auth-rm {service}",
	}},
	{Cause: whypb.Cause_CAUSE_IMAGE_UPDATE_BLOCKED, Title: "image update blocked", Verdict: verdictOK, Severity: SeverityWarning, Remedies: []string{
		"Fix the cause. The update is retried on its schedule, or now with: muster service update-image {service}",
	}},
	{Cause: whypb.Cause_CAUSE_IMAGE_NOT_FOLLOWED, Title: "image not followed", Verdict: verdictOK, Severity: SeverityWarning, Remedies: []string{
		"Use a tag from a registry, without a digest: muster service update --image NAME:TAG {service}",
		"Or turn the updates off: muster service update --image-updates off {service}",
	}},
	{Cause: whypb.Cause_CAUSE_VERSION_SPLIT, Title: "several versions in one stack", Verdict: verdictOK, Severity: SeverityWarning, Remedies: []string{
		"See what moved them: muster stack history {stack}",
		"Move all of them to the latest version: muster stack deploy --update-images {stack}",
		"Or undo the last deploy: muster stack rollback {stack}",
	}},
	{Cause: whypb.Cause_CAUSE_RUN_TOO_LONG, Title: "run too long", Severity: SeverityError, Remedies: []string{
		readLogs,
		"Limit the time of a run, or run it less often: muster service update --run-timeout DURATION {service}",
	}},
	{Cause: whypb.Cause_CAUSE_RUN_TIMED_OUT, Title: "run timed out", Severity: SeverityError, Remedies: []string{
		readLogs,
		"If it only needs more time: muster service update --run-timeout DURATION {service}",
		"Start another run: muster service run {service}",
	}},
	{Cause: whypb.Cause_CAUSE_ROUTE_CERTIFICATE_PENDING, Title: "certificate pending", Verdict: waiting, Remedies: []string{
		"Wait, and watch it: muster route ls",
	}},
	{Cause: whypb.Cause_CAUSE_ROUTE_DNS_FAILED, Title: "DNS records not updated", Verdict: waiting, Severity: SeverityWarning, Remedies: []string{
		"Correct the zone, the node labels or the --acme-dns settings of muster swarm update. The leader retries every minute.",
	}},
	{Cause: whypb.Cause_CAUSE_ROUTE_ORDER_FAILED, Title: "certificate order failed", Severity: SeverityError, ErrorIf: Imminent, WarningIf: StillWorks, Remedies: []string{
		"Without a DNS challenge, the host must resolve to nodes of this cluster, and the certificate authority must reach their port 80 or 443.",
		"The order is retried automatically. To retry it now: muster route retry {host}",
		"For a host that is not public, use tls=internal or tls=SECRET.",
	}},
	{Cause: whypb.Cause_CAUSE_ROUTE_CERTIFICATE_INVALID, Title: "route certificate invalid", Severity: SeverityError, Explains: []whypb.Cause{whypb.Cause_CAUSE_ROUTE_CERTIFICATE_EXPIRING}, Remedies: []string{
		"Check the clock. If the certificate is in a secret, replace it: muster secret update {secret} FILE",
	}},
	{Cause: whypb.Cause_CAUSE_ROUTE_CERTIFICATE_EXPIRING, Title: "route certificate expiring", Verdict: verdictOK, Severity: SeverityWarning, ErrorIf: Imminent, Remedies: []string{
		"Replace the certificate: muster secret update {secret} FILE",
	}},
	{Cause: whypb.Cause_CAUSE_ROUTE_AUTH_SERVER_MISSING, Title: "authentication server missing", Severity: SeverityError, Remedies: []string{
		"Create or start that service, or name another in the route's forward-auth.",
	}},
	{Cause: whypb.Cause_CAUSE_ROUTE_FAILING, Title: "route failing", Severity: SeverityError, WarningIf: StillWorks, Remedies: []string{
		"See the failed requests: muster route logs --status 5xx --status canceled --service {service}",
		readLogs,
	}},
}
