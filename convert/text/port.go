package text

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"github.com/muster/muster/convert/docker"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/port"
)

// portText formats a port for lists: "*:8111->80/tcp", followed by the mode unless it is ingress,
// and by the allowed clients.
func portText(p docker.PortConfig) string {
	s := fmt.Sprintf("%d/%s", p.TargetPort, p.Protocol)
	if p.PublishedPort != 0 || p.HostIP != "" {
		s = fmt.Sprintf("%s:%d->%s", port.HostText(p.HostIP), p.PublishedPort, s)
	}
	if p.PublishMode == swarm.PortConfigPublishModeHost {
		s += " (host)"
	}
	return s + allowText(p)
}

func allowText(p docker.PortConfig) string {
	if len(p.Allow) == 0 {
		return ""
	}
	return " (allow " + strings.Join(p.Allow, " ") + ")"
}

// Ports is the text of a PORTS column.
func Ports(list []*clusterpb.Port) string {
	return strings.Join(portTexts(docker.PortsOf(list)), ", ")
}

// portTexts formats ports for display. Consecutive ports that were published together become a
// range.
func portTexts(list []docker.PortConfig) (texts []string) {
	for i := 0; i < len(list); {
		n := consecutivePorts(list[i:])
		first, last := list[i], list[i+n-1]
		if n == 1 {
			texts = append(texts, portText(first))
		} else {
			texts = append(texts, fmt.Sprintf("%s:%d-%d->%d-%d/%s%s", port.HostText(first.HostIP), first.PublishedPort, last.PublishedPort,
				first.TargetPort, last.TargetPort, first.Protocol, allowText(first)))
		}
		i += n
	}
	return texts
}

// consecutivePorts returns the number of consecutive ports at the start of list.
func consecutivePorts(list []docker.PortConfig) int {
	n := 1
	for n < len(list) && list[0].PublishMode == swarm.PortConfigPublishModeIngress && list[0].PublishedPort != 0 {
		next := list[0]
		next.PublishedPort += uint32(n)
		next.TargetPort += uint32(n)
		if !reflect.DeepEqual(list[n], next) {
			break
		}
		n++
	}
	return n
}
