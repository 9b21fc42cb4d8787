package requesthistory

import (
	"net/http"
	"net/netip"
	"strings"

	"github.com/cespare/xxhash/v2"
)

const (
	// A new resource or client may replace another one in its slot.
	resourceSlots, clientSlots = 128, 64
	// A client is a scanner once scannedResources unknown resources have failed for it in a row, unless it has been served
	// loyalRequests times. A load balancer is one client.
	scannedResources, loyalRequests = 3, 10
	// rootID is the ID of a GET request for the route's own path.
	rootID = 1
	// ipv6HostBits is the prefix within which a client changes its address.
	ipv6HostBits = 64
)

// memory has the resources and the clients that a route has served.
type memory struct {
	successes uint64
	resources [resourceSlots]uint32
	clients   [clientSlots]client
}

type client struct {
	id     uint32
	served uint32
	// The other fields describe the failures since the client's last success. successesBefore is memory.successes at the
	// first one. unknownResources counts the changes of lastUnknown.
	isFailing                     bool
	successesBefore               uint64
	lastUnknown, unknownResources uint32
}

// failure is what the memory shows about a failed request.
type failure struct {
	client            uint32
	isOfKnownResource bool
	// isOfVisitor is set if the client has been served, and is not a scanner. Until the first success, every client counts
	// as served.
	isOfVisitor bool
	// isAlone is set if other clients have been served since this one started to fail.
	isAlone bool
}

func (m *memory) hasServed(resource uint32) bool {
	return resource == rootID || m.resources[resource%resourceSlots] == resource
}

func (m *memory) addSuccess(clientID, resource uint32) {
	m.successes++
	m.resources[resource%resourceSlots] = resource
	c := &m.clients[clientID%clientSlots]
	served := uint32(1)
	if c.id == clientID {
		served = min(c.served+1, loyalRequests)
	}
	*c = client{id: clientID, served: served}
}

func (m *memory) addFailure(clientID, resource uint32) failure {
	f := failure{client: clientID, isOfKnownResource: m.hasServed(resource)}
	c := &m.clients[clientID%clientSlots]
	if c.id != clientID {
		if m.successes > 0 {
			return f
		}
		*c = client{id: clientID}
	}
	if !c.isFailing {
		c.isFailing, c.successesBefore = true, m.successes
	}
	if !f.isOfKnownResource && c.lastUnknown != resource {
		c.lastUnknown = resource
		c.unknownResources++
	}
	isScanner := c.unknownResources >= scannedResources && c.served < loyalRequests
	f.isOfVisitor, f.isAlone = !isScanner && (c.served > 0 || m.successes == 0), m.successes > c.successesBefore
	return f
}

// resourceID returns a hash of the method and the first segment of the path. The other segments often contain IDs.
func resourceID(method, path string) uint32 {
	if method == http.MethodHead {
		method = http.MethodGet
	}
	segment, _, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	if segment == "" && method == http.MethodGet {
		return rootID
	}
	return uint32(xxhash.Sum64String(method) ^ xxhash.Sum64String(segment))
}

// clientID returns a hash of an address, which is the same on all nodes.
func clientID(addr netip.Addr) uint32 {
	if addr = addr.Unmap(); addr.Is6() {
		prefix, _ := addr.Prefix(ipv6HostBits) // the length is valid for IPv6
		addr = prefix.Addr()
	}
	bytes := addr.As16()
	return uint32(xxhash.Sum64(bytes[:]))
}
