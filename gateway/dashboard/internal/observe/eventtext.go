package observe

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
)

// isByUser reports whether the actor of an event is a user, not a node or a manager.
func isByUser(e *eventspb.Event) bool {
	kind, _, _ := strings.Cut(e.GetBy(), "/")
	return kind != "" && kind != "manager" && kind != "node"
}

// statusOf describes an event in a few words. The tone is Bad or Warn for a failure, Muted for a node's report, Good for
// a node that joins or recovers, Busy for a user's action, and Idle for a routine event.
func statusOf(e *eventspb.Event) ui.Status {
	if text := failureOf(e); text != "" {
		return ui.Status{Text: text, Tone: ui.Bad}
	}
	if text := warningOf(e); text != "" {
		return ui.Status{Text: text, Tone: ui.Warn}
	}
	switch a := e.GetAttributes(); {
	case reportsProblem(e):
		return ui.Status{Text: "problem reported", Tone: ui.Muted}
	case e.GetType() == event.Node && e.GetAction() == event.Create:
		return ui.Status{Text: "joined", Tone: ui.Good}
	case e.GetType() == event.Node && a["state.new"] == "ready" && slices.Contains([]string{"down", "unwell", "disconnected"}, a["state.old"]):
		return ui.Status{Text: "ready again", Tone: ui.Good}
	case isByUser(e), e.GetAction() == "load":
		// Loading an image is a user's action, although the event comes from the node.
		return ui.Status{Text: actionOf(e), Tone: ui.Busy}
	}
	return ui.Status{Text: e.GetAction(), Tone: ui.Idle}
}

func failureOf(e *eventspb.Event) string {
	a := e.GetAttributes()
	switch action := e.GetAction(); action {
	case event.Die:
		if state := a["state"]; state == "failed" || state == "rejected" {
			return state
		}
	case event.Update:
		if a["state.new"] == "down" {
			return "down"
		}
		if !isByUser(e) {
			return map[string]string{"paused": "rollout paused", "rollback_paused": "rollback paused", "rollback_started": "rolled back automatically"}[a["updatestate.new"]]
		}
	case "exit":
		if a["restart"] != "" {
			return "exited, restarting"
		}
	case "oom":
		return "out of memory"
	case "health_status: unhealthy":
		return "unhealthy"
	case "copy: missing":
		return "data missing"
	case event.Diverged, event.Copied:
		return "halted"
	default:
		if operation, ok := strings.CutSuffix(action, ": failed"); ok {
			return operation + " failed"
		}
	}
	return ""
}

func warningOf(e *eventspb.Event) string {
	a, hasReason := e.GetAttributes(), e.GetReason() != ""
	switch action, state := e.GetAction(), a["state.new"]; {
	case action == event.Die && a["state"] == "orphaned":
		return "lost with its node"
	case action == "exit" && a[event.ExitCode] != "0":
		return "container exited"
	case action == "pending" && hasReason:
		return "pending"
	case action == "rebalance: ended" && hasReason:
		return "rebalance stopped"
	case e.GetType() != event.Node || action != event.Update:
		return map[string]string{
			"blocked": "rollout blocked", "readiness: unready": "not ready", "run: skipped": "run skipped", event.Drop: "events dropped",
			"autoscale: limited": "at maximum replicas", "autoscale: unmeasured": "autoscaling metrics missing",
		}[action]
	case state == "unwell", state == "disconnected":
		return state
	}
	return ""
}

// reportsProblem reports whether a node's event quotes a problem. The event does not have the severity of its finding.
func reportsProblem(e *eventspb.Event) bool {
	isNodeUpdate := e.GetType() == event.Node && e.GetAction() == event.Update
	return isNodeUpdate && e.GetReason() != "" && e.GetAttributes()["state.new"] != "unknown"
}

// actionOf returns a user's action in the past tense.
func actionOf(e *eventspb.Event) string {
	verb, _, _ := strings.Cut(e.GetAction(), ":")
	if verb == event.Update {
		return updateOf(e)
	}
	if e.GetAction() == "run: running" {
		return "run started"
	}
	return cmp.Or(map[string]string{ //nolint:gosec // the names of actions on credentials are not credentials
		event.Create: "created", event.Remove: "removed", event.Destroy: "removed", event.Pause: "paused", event.Unpause: "resumed",
		event.ExecStart: "command run", event.Attach: "attached", event.Debug: "debugged", event.Kill: "signaled", event.PortForward: "port forwarded",
		event.ArchivePath: "files copied out", event.ExtractToDir: "files copied in",
		"rollback": "rolled back", "restart": "restarted", "load": "loaded", "recover": "recovered",
		"credential-add": "credential added", "credential-remove": "credential revoked",
	}[verb], strings.Replace(e.GetAction(), ": ", " ", 1))
}

func updateOf(e *eventspb.Event) string {
	switch a := e.GetAttributes(); {
	case e.GetType() == event.Stack:
		return "deployed"
	case e.GetType() == event.Task:
		return "stopped"
	case a["availability.new"] != "":
		return map[string]string{"active": "activated", "pause": "paused", "drain": "drained"}[a["availability.new"]]
	case a["updatestate.new"] == "rollback_started":
		return "rolled back"
	case a["restarts.new"] != "":
		return "restarted"
	case a["replicas.new"] != "" && !strings.Contains(a["changed"], ","):
		return "scaled"
	case a["changed"] == "" && strings.HasSuffix(a["updatestate.new"], "paused"):
		return "rollout paused"
	}
	return "updated"
}

// detailsOf returns the node and the attributes of an event as phrases, such as "replicas 2 → 3". It omits the state if
// it equals the row's headline.
func detailsOf(e *eventspb.Event, headline string) (details []string) {
	if verb, command, _ := strings.Cut(e.GetAction(), ": "); command != "" && event.Reportable(verb) {
		details = append(details, command)
	}
	if e.GetNodeName() != "" {
		details = append(details, "on "+e.GetNodeName())
	}
	a := e.GetAttributes()
	for _, key := range slices.Sorted(maps.Keys(a)) {
		name, suffix := key, ""
		if i := strings.LastIndexByte(key, '.'); i >= 0 && (key[i:] == ".old" || key[i:] == ".new") {
			name, suffix = key[:i], key[i:]
		}
		label := cmp.Or(map[string]string{event.ExitCode: "exit code", "updatestate": "rollout", "desired": "desired state", "desiredrole": "desired role"}[name], name)
		switch {
		case suffix == ".old", name == "state" && a[key] == headline, key == "launched":
		case suffix == ".new" && a[name+".old"] != "":
			details = append(details, label+" "+a[name+".old"]+" → "+a[key])
		default:
			details = append(details, label+" "+strings.ReplaceAll(cmp.Or(a[key], "none"), ",", ", "))
		}
	}
	return details
}
