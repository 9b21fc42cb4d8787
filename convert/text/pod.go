package text

import (
	"fmt"
	"io"
	"strings"

	"github.com/muster/muster/convert/docker"
)

// writeAuxContainers writes the init containers and sidecars. Their sections are indented to
// distinguish them from the main container's.
func writeAuxContainers(w io.Writer, list []docker.Container) {
	for _, c := range list {
		p := layout{w}
		p.section("Container " + c.Name)
		p.line(1, "Role", c.Role)
		p.container(c.ContainerSpec)
		var sections strings.Builder
		p = layout{&sections}
		p.health("Healthcheck", c.Healthcheck)
		p.health("Readiness check", c.Readiness)
		p.health("Startup check", c.Startup)
		p.resources(c.Resources)
		for line := range strings.Lines(sections.String()) {
			fmt.Fprint(w, " ", line)
		}
	}
}

// hookText formats a hook's command with visible argument boundaries, followed by its options.
func hookText(c docker.HookCommand) string {
	parts := []string{fmt.Sprintf("%q", c.Command)}
	if c.User != "" {
		parts = append(parts, "user="+c.User)
	}
	if c.Dir != "" {
		parts = append(parts, "dir="+c.Dir)
	}
	for _, variable := range c.Env {
		parts = append(parts, "env="+variable)
	}
	if c.Privileged {
		parts = append(parts, "privileged")
	}
	return strings.Join(parts, ",")
}

// Pods writes the state of each pod's containers in human-readable form.
func Pods(w io.Writer, pods []docker.Pod) {
	if len(pods) == 0 {
		return
	}
	p := layout{w}
	p.section("Pods")
	for _, one := range pods {
		fmt.Fprintf(w, " %-18s %s\n", one.Name+":", one.Summary())
	}
}
