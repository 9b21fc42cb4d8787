package containerd

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/muster/muster/proto/port"
)

const (
	// exposedLabel is the container label that stores the image's exposed ports, such as "80 443".
	exposedLabel = "io.muster.exposed"
	// maxExposed limits how many exposed ports are taken from an image.
	maxExposed = 16
)

// exposed formats the TCP ports in an image's configuration. It skips port ranges and invalid entries, because an image
// may contain arbitrary values.
func exposed(ports map[string]struct{}) string {
	var numbers []string
	for _, p := range slices.Sorted(maps.Keys(ports)) {
		number, protocol, _ := strings.Cut(p, "/")
		n, err := strconv.ParseUint(number, 10, 16)
		if err == nil && n > 0 && (protocol == "" || protocol == port.ProtocolName(port.TCP(0).Protocol)) && len(numbers) < maxExposed {
			numbers = append(numbers, strconv.FormatUint(n, 10))
		}
	}
	return strings.Join(numbers, " ")
}

// Exposed implements executor.Prober. It reads the ports from the container's label.
func (x *Executor) Exposed(ctx context.Context, taskID string) (ports []uint16, err error) {
	c, err := x.containers().Get(x.inNamespace(ctx), taskID)
	if err != nil {
		return nil, fmt.Errorf("find the image's ports: %w", toErrdefs(err))
	}
	for number := range strings.FieldsSeq(c.Labels[exposedLabel]) {
		if n, err := strconv.ParseUint(number, 10, 16); err == nil {
			ports = append(ports, uint16(n))
		}
	}
	return ports, nil
}
