package container

import (
	"cmp"
	"fmt"
	"net"
	"strconv"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/finding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	"github.com/muster/muster/proto/pod"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// projectLabel names the Compose project of a container.
const projectLabel = "com.docker.compose.project"

// healthOf returns the findings of a container. It shares those of its project only if its own state is unusual.
func healthOf(c *containerspb.Container, findings ui.Findings) ui.Health {
	own, nodeID := c.GetStandalone(), c.GetTask().GetNodeId()
	found := findings.OfVictim(nodeID, finding.Victim{Kind: finding.VictimContainer, Name: own.GetName()})
	if state(c).Tone == ui.Muted {
		project := pod.Main(own.GetSpec().GetTask()).GetLabels()[projectLabel]
		found = found.With(findings.OfVictim(nodeID, finding.Victim{Kind: finding.VictimProject, Name: project}))
	}
	return found
}

func status(c *containerspb.Container, findings ui.Findings) ui.Status {
	return healthOf(c, findings).Annotate(state(c))
}

func state(c *containerspb.Container) ui.Status {
	own := c.GetStandalone()
	exit := fmt.Sprintf("exit code %d", own.GetStatus().GetExitCode())
	if own.GetStatus().GetOomKilled() {
		exit = "out of memory, " + exit
	}
	switch own.GetState() {
	case standalonepb.State_STATE_RUNNING:
		return checkState(c.GetTask().GetStatus().GetHealth())
	case standalonepb.State_STATE_PAUSED:
		return ui.Status{Text: "paused", Tone: ui.Muted}
	case standalonepb.State_STATE_RESTARTING:
		return ui.Status{Text: "restarting, " + exit, Tone: ui.Muted}
	case standalonepb.State_STATE_REMOVING:
		return ui.Status{Text: "being removed", Tone: ui.Busy}
	case standalonepb.State_STATE_EXITED:
		if own.GetStoppedByUser() && own.GetStatus().GetErr() == "" {
			return ui.Status{Text: "stopped, " + exit, Tone: ui.Idle}
		}
		if own.GetStatus().GetExitCode() == 0 {
			return ui.Status{Text: "exited, " + exit, Tone: ui.Idle}
		}
		return ui.Status{Text: "failed, " + exit, Tone: ui.Muted}
	default:
		if own.GetStatus().GetErr() != "" {
			return ui.Status{Text: "failed to start", Tone: ui.Muted}
		}
		return ui.Status{Text: "created", Tone: ui.Idle}
	}
}

// checkState returns the state of a running container.
func checkState(h *clusterpb.HealthStatus) ui.Status {
	switch h.GetState() {
	case clusterpb.HealthStatus_STATE_STARTING:
		return ui.Status{Text: "starting", Tone: ui.Busy}
	case clusterpb.HealthStatus_STATE_UNHEALTHY:
		return ui.Status{Text: "unhealthy", Tone: ui.Muted}
	case clusterpb.HealthStatus_STATE_HEALTHY:
		return ui.Status{Text: "running, healthy", Tone: ui.Good}
	default:
		return ui.Status{Text: "running", Tone: ui.Good}
	}
}

// isActive reports whether a container has a process, or is about to get one from its restart policy.
func isActive(c *standalonepb.Container) bool {
	return standalonepb.State_STATE_RUNNING <= c.GetState() && c.GetState() <= standalonepb.State_STATE_RESTARTING
}

// since returns when a container entered its state. For a paused container, it returns the start time.
func since(c *standalonepb.Container) *timestamppb.Timestamp {
	if c.GetState() == standalonepb.State_STATE_RUNNING || c.GetState() == standalonepb.State_STATE_PAUSED {
		return c.GetStatus().GetStartedAt()
	}
	return cmp.Or(c.GetStatus().GetFinishedAt(), c.GetCreatedAt())
}

// ports lists the published ports in the notation of "docker ps".
func ports(c *standalonepb.Container) string {
	var all []string
	for _, p := range c.GetNetwork().GetPorts() {
		host := net.JoinHostPort(cmp.Or(p.GetHostIp(), "*"), strconv.Itoa(int(p.GetPublished())))
		all = append(all, fmt.Sprintf("%s->%d/%s", host, p.GetTarget(), p.GetProtocol()))
	}
	return strings.Join(all, ", ")
}

// restartPolicy returns the value of --restart.
func restartPolicy(c *standalonepb.Container) string {
	policy := c.GetSpec().GetRestart()
	word := strings.NewReplacer("CONDITION_UNSPECIFIED", "no", "CONDITION_", "", "_", "-").Replace(policy.GetCondition().String())
	if policy.GetMaxAttempts() > 0 {
		word += fmt.Sprint(":", policy.GetMaxAttempts())
	}
	return strings.ToLower(word)
}
