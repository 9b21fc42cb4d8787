package command

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// notImplemented is the message for a Docker command or flag that muster does not implement yet, as
// opposed to a typo.
const notImplemented = "this Docker feature is not implemented yet"

// unimplementedCommands maps each unimplemented Docker command to an alternative, or to "" if there is
// none. The keys omit the binary name.
var unimplementedCommands = map[string]string{
	"checkpoint": "",
	"manifest":   "",
	"plugin":     "",
	"trust":      "",
}

// unimplementedFlags lists unimplemented Docker flags by command path, without the binary name.
var unimplementedFlags = map[string][]string{
	"": {"config", "debug", "log-level", "tls", "tlscacert", "tlscert", "tlskey", "tlsverify"},

	"service create": {
		"credential-spec", "isolation",
	},
	"service update": {
		"credential-spec", "isolation",
	},
	"network connect": {"driver-opt", "gw-priority", "link", "link-local-ip"},
	"network create":  {"config-from", "config-only", "ipam-opt"},
	"restart":         {"signal", "timeout"},
	"image push":      {"disable-content-trust"},
	"image ls":        {"tree"},
	"image pull":      {"disable-content-trust"},
	"image rm":        {"platform"},
}

// unimplementedShorthands lists the one-letter forms of unimplemented Docker flags.
var unimplementedShorthands = map[string]string{"": "cDl", "restart": "st"}

// flagReasons holds additional explanations for some unimplemented flags, to help users find an alternative. It is
// keyed by command and flag.
var flagReasons = map[string]string{
	" -c":                           "use --context",
	"network connect --driver-opt":  "no driver has per-task options",
	"network connect --gw-priority": "a task has one default route for all its networks",
	"network connect --link":        "tasks in the same network resolve each other by name",
	"network create --config-from":  clusterWideReason,
	"network create --config-only":  clusterWideReason,
	"restart --signal":              "the service's --stop-signal applies",
	"restart --timeout":             "the service's --stop-grace-period applies",
}

const clusterWideReason = "a network is the same on all nodes"

// trimBinaryName returns a command path without the binary name.
func trimBinaryName(path string) string {
	_, rest, _ := strings.Cut(path, " ")
	return rest
}

// unimplementedCommandMessage reports whether name is an unimplemented Docker command and returns a
// message with the alternative.
func unimplementedCommandMessage(cmd *cobra.Command, name string) (text string, known bool) {
	instead, known := unimplementedCommands[strings.TrimSpace(trimBinaryName(cmd.CommandPath())+" "+name)]
	return notImplementedMessage(instead), known
}

// unimplementedFlagMessage is like unimplementedCommandMessage, for the unknown flag in err.
func unimplementedFlagMessage(path string, err error) (text string, known bool) {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return "", false
	}
	name, dashes := unknown.GetSpecifiedName(), "--"
	if unknown.GetSpecifiedShortnames() != "" {
		dashes, known = "-", strings.Contains(unimplementedShorthands[trimBinaryName(path)], name)
	} else {
		known = slices.Contains(unimplementedFlags[trimBinaryName(path)], name)
	}
	if slices.Contains(windowsFlags, name) {
		return "this Docker feature is for Windows containers, and nodes run Linux", true
	}
	if other := dockerRunFlags[name]; other != "" && trimBinaryName(path) == "service create" {
		return `this is a "docker run" flag; for a service, use --` + other, true
	}
	return notImplementedMessage(flagReasons[trimBinaryName(path)+" "+dashes+name]), known
}

// dockerRunFlags maps "docker run" flags to the equivalent "service create" flags. muster's "service create" has the
// same flag names as Docker's.
var dockerRunFlags = map[string]string{
	"add-host": "host", "cpus": "limit-cpu", "group-add": "group", "memory": "limit-memory", "memory-reservation": "reserve-memory",
	"net": "network", "pids-limit": "limit-pids", "restart": "restart-condition", "stop-timeout": "stop-grace-period",
}

// windowsFlags lists the Docker flags that apply only to Windows containers.
var windowsFlags = []string{"credential-spec", "isolation"}

// notImplementedMessage returns the notImplemented message. A non-empty argument is appended to it.
func notImplementedMessage(more string) string {
	if more == "" {
		return notImplemented
	}
	return notImplemented + "; " + more
}

// Gaps returns the Docker commands, and the flags by command, that muster does not implement yet.
// Command paths omit the binary name.
func Gaps() (commands []string, flags map[string][]string) {
	for c := range unimplementedCommands {
		commands = append(commands, c)
	}
	slices.Sort(commands)
	return commands, unimplementedFlags
}
