package stacks

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/muster/muster/integration/internal/story"
)

// containers has the versions of a stack's running containers, by service.
type containers map[string][]string

// containers reads the stack's containers from the process tables of the nodes, except a lost one.
func (s *stack) containers() containers {
	s.t.Helper()
	found, seen := make(containers), make(map[string]bool)
	for _, node := range s.cluster.Nodes {
		if node == s.lost {
			continue
		}
		for _, p := range story.Try(node.Processes()).Must(s.t) {
			env := environmentOf(p.PID)
			part, hostname := env["PART"], env["HOSTNAME"]
			if env["STACK"] != s.name || seen[hostname] {
				continue
			}
			r := releaseOf(func(name string) string { return env[name] })
			if part == proxy {
				config, _ := os.ReadFile(fmt.Sprintf("/proc/%d/root/etc/nginx/nginx.conf", p.PID))
				if _, err := fmt.Sscanf(string(config), "# config %d", &r.proxy); err != nil {
					continue // the process has exited
				}
			}
			seen[hostname] = true
			found[part] = append(found[part], r.version(part))
		}
	}
	return found
}

// environmentOf returns the variables of a process, or none if it has exited.
func environmentOf(pid int) map[string]string {
	data, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
	env := make(map[string]string)
	for entry := range strings.SplitSeq(string(data), "\x00") {
		name, value, _ := strings.Cut(entry, "=")
		env[name] = value
	}
	return env
}

// count returns how many containers of a service run any of the releases.
func (c containers) count(part string, releases ...release) (n int) {
	versions := make(map[string]bool)
	for _, r := range releases {
		versions[r.version(part)] = true
	}
	for _, version := range c[part] {
		if versions[version] {
			n++
		}
	}
	return n
}

// haveAll reports whether every replica of a release runs. Replaced containers may still be stopping.
func (c containers) haveAll(r release) bool {
	for part, want := range replicas {
		if c.count(part, r) < want {
			return false
		}
	}
	return true
}

// haveAllOfOne reports whether haveAll is true for any of the releases.
func (c containers) haveAllOfOne(releases []release) bool {
	return slices.ContainsFunc(releases, c.haveAll)
}

// haveOnly reports whether the containers are exactly the replicas of a release.
func (c containers) haveOnly(r release) bool {
	for part, want := range replicas {
		if len(c[part]) != want {
			return false
		}
	}
	return c.haveAll(r)
}
