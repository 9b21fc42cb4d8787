package compose

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/muster/muster/internal/api/warning"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/stack"
)

// The managers and proto/spec serve all clients, so their messages name objects and the flags of "muster service".
// This file restates those messages in the terms of a compose file.

// settingKeys holds the compose key for each setting that a warning can name.
var settingKeys = warning.Names{
	warning.UpdateMonitor: "deploy.update_config.monitor", warning.RollbackMonitor: "deploy.rollback_config.monitor",
	warning.UpdateOrder: "deploy.update_config.order", warning.RollbackOrder: "deploy.rollback_config.order",
	warning.Canary:    "x-muster.update_config.canary",
	warning.PortCheck: "x-muster.update_config.port_check", warning.TrafficCheck: "x-muster.update_config.traffic_check",
	warning.HealthInterval: "healthcheck.interval", warning.HealthRetries: "healthcheck.retries",
	warning.KeepImageVolumes: "a named volume", warning.HostMode: "mode: host",
}

// keyOfField holds the compose key for the other fields that a warning can be about.
var keyOfField = map[warning.Field]string{
	warning.Affinities: "x-muster.placement.affinities", warning.Constraints: "deploy.placement.constraints", warning.DependsOn: "depends_on",
	warning.Env: "environment", warning.Labels: "labels", warning.Mounts: "volumes", warning.Networks: "networks", warning.Ports: "ports",
	warning.Routes: "x-muster.routes",
}

// errorKeys holds the compose key for each flag that only an error can name.
var errorKeys = map[string]string{
	"--limit-memory": "deploy.resources.limits.memory", "--reserve-memory": "deploy.resources.reservations.memory",
	"--reserve-cpu":           "deploy.resources.reservations.cpus",
	"--cap-add":               "cap_add",
	"--replicas-max-per-node": "deploy.placement.max_replicas_per_node",
	"--time-zone":             "timezone or x-muster.job.time_zone",
	"--subnet":                "ipam.config.subnet", "--ip-range": "ipam.config.ip_range",
	"--min": "x-muster.autoscale.min", "--max": "x-muster.autoscale.max",
	"--cpu": "x-muster.autoscale.cpu_percent", "--memory": "x-muster.autoscale.memory_percent",
	"--connections": "x-muster.autoscale.connections", "--metric": "x-muster.autoscale.metric.query",
	"--metric-server": "x-muster.autoscale.metric.server", "--metric-target": "x-muster.autoscale.metric.target",
}

// keyOfFlag returns the compose key for a flag, or "".
func keyOfFlag(flag string) string {
	for field, key := range settingKeys {
		if field.Flag() == flag {
			return key
		}
	}
	return errorKeys[flag]
}

// keyOfNoun maps a message's first noun to the corresponding compose key of a service or network.
var keyOfNoun = map[string]string{
	"image": "image", "port": "ports", "network": "networks", "alias": "networks", "address": "networks", "subnet": "ipam.config",
	"secret": "secrets", "config": "configs", "volume": "volumes", "mount": "volumes", "depends": "depends_on", "dependency": "depends_on",
}

var (
	// flagPattern also matches quoted text, so that flags inside quotes are not replaced. Quoted text is a
	// user's value or a complete command.
	flagPattern   = regexp.MustCompile(`"(?:\\.|[^"\\])*"|\B--[a-z-]+`)
	objectPattern = regexp.MustCompile(`\b(service|network|volume|secret|config|port) "?([\w./-]*\w)`)
)

// Warnings restates a manager's warnings with compose keys. details are the warning_details of the same response. If
// from is not nil, a warning about one of its objects ends with the file, line and key.
func Warnings(warnings []string, details []*controlpb.Warning, from *Stack) (restated []string) {
	from = cmp.Or(from, &Stack{})
	for _, message := range warnings {
		w := warning.Find(details, message)
		if w == nil {
			restated = append(restated, from.Locate(message))
			continue
		}
		field := warning.Field(w.GetField())
		keys := []string{cmp.Or(settingKeys[field], keyOfField[field])}
		for _, part := range slices.Backward(w.GetParts()) {
			keys = append(keys, settingKeys[warning.Field(part.GetField())])
		}
		restated = append(restated, settingKeys.Text(w)+from.position(stack.Name(w.GetSubject()), message, keys))
	}
	return restated
}

// WithKeys replaces the flags in a message with the corresponding compose keys. It is for errors, and for the warnings
// of a manager that sends no details. See [Warnings].
func WithKeys(message string) string {
	return flagPattern.ReplaceAllStringFunc(message, func(match string) string {
		return cmp.Or(keyOfFlag(match), match)
	})
}

// Locate is [WithKeys] for a manager's error or warning about the stack. If the message names one of the stack's
// objects or ports, Locate appends the file, line and key.
func (s *Stack) Locate(message string) string {
	var keys []string
	for _, flag := range slices.Backward(flagPattern.FindAllString(message, -1)) { // the last flag is the remedy
		keys = append(keys, keyOfFlag(flag))
	}
	return WithKeys(message) + s.position("", message, keys)
}

// position returns the suffix with the position of the subject, or else of the first object that the message names. It
// returns "" if the stack declares none of them.
func (s *Stack) position(subject, message string, keys []string) string {
	objects := []string{subject}
	for _, found := range objectPattern.FindAllStringSubmatch(message, -1) {
		objects = append(objects, found[1]+" "+found[2])
	}
	for _, object := range objects {
		if v, ok := s.declarations[object]; ok {
			if kind, _, _ := strings.Cut(object, " "); kind == "service" || kind == "network" {
				v = keyIn(v, message, keys)
			}
			return " (" + v.Describe() + ")"
		}
	}
	return ""
}

// keyIn returns the first of the keys that an object sets, or else the key of a noun in the message. It returns the
// object itself if no key matches.
func keyIn(object value, message string, keys []string) value {
	for word := range strings.FieldsSeq(message) {
		keys = append(keys, keyOfNoun[word])
	}
	for _, path := range keys {
		if v := object.Get(strings.Split(path, ".")...); v.IsSet() {
			return v
		}
	}
	return object
}
