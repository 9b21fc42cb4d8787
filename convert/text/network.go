package text

import (
	"strings"

	"github.com/muster/muster/convert/docker"
)

// networkText formats an attachment in --network syntax. It uses the long form if the attachment
// has more than a name.
func networkText(n docker.NetworkAttachment) string {
	if len(n.Aliases)+len(n.Addresses) == 0 {
		return n.Target
	}
	parts := []string{"name=" + n.Target}
	for _, alias := range n.Aliases {
		parts = append(parts, "alias="+alias)
	}
	for _, addr := range n.Addresses {
		parts = append(parts, "ip="+addr.String())
	}
	return strings.Join(parts, ",")
}

func (p layout) networks(list []docker.NetworkAttachment) {
	var texts []string
	for _, n := range list {
		texts = append(texts, networkText(n))
	}
	p.line(0, "Networks", strings.Join(texts, " "))
}
