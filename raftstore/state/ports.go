package state

import (
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/port"
)

// PublishedBy returns the service that publishes the port on every node.
func (s *State) PublishedBy(key port.Key) (*clusterpb.Service, bool) {
	for svc := range objectsOf(s).services.with(serviceByPort, key.String()) {
		if publishes(svc, key) {
			return svc, true
		}
	}
	return nil, false
}

// publishPorts returns the ports of spec, with a published port number for each ingress-mode port. If the spec sets no
// number, publishPorts reuses the number that was published for the same target port, looking first in the "given"
// argument and then in the old service. If neither has a number, publishPorts allocates the lowest free number. It
// rejects ports that are already in use.
func (o *objects) publishPorts(old *clusterpb.Service, spec *clusterpb.ServiceSpec, given []*clusterpb.Port) ([]*clusterpb.Port, error) {
	if n, _ := o.networks.get(network.Ingress); n.GetRemoved() && slices.ContainsFunc(spec.GetPorts(), isForAllNodes) {
		return nil, reject(precondition, "no port can be published: the network that they lead into was removed; "+
			"make another one (network create --ingress), or publish on the nodes of the tasks alone (mode=host)")
	}
	ports := make([]*clusterpb.Port, 0, len(spec.GetPorts()))
	own := o.ownPorts(old, spec)
	choice := newPortChoice(slices.Concat(given, old.GetPorts()), spec.GetPorts(), own)
	for _, p := range spec.GetPorts() {
		if p.GetPublished() > port.Max {
			return nil, reject(invalid, "port %d cannot be published: ports end at %d", p.GetPublished(), port.Max)
		}
		if p.GetPublished() == 0 && !port.HasHostMode(p) {
			p = shallow(p)
			if p.Published = o.choosePort(choice, p, old.GetId()); p.Published == 0 {
				return nil, reject(exhausted, "no port of %s is free for %s", port.IngressRange(), port.ProtocolName(p.GetProtocol()))
			}
		}
		ports = append(ports, p)
	}
	if err := o.checkPorts(old.GetId(), ports, own); err != nil {
		return nil, err
	}
	return ports, nil
}

func isForAllNodes(p *clusterpb.Port) bool { return !port.HasHostMode(p) }

// portChoice holds the allocation state while the ports of one service are chosen.
type portChoice struct {
	preferred []*clusterpb.Port
	taken     map[port.Key]bool                  // the spec's ports, the cluster's own ports, and those chosen so far
	next      map[clusterpb.Port_Protocol]uint32 // the lowest port not tried yet
}

func newPortChoice(preferred, written []*clusterpb.Port, own map[port.Key]string) *portChoice {
	c := &portChoice{preferred: preferred, taken: make(map[port.Key]bool), next: make(map[clusterpb.Port_Protocol]uint32)}
	for _, key := range publishedKeys(written) {
		c.taken[key] = true
	}
	for key := range own {
		c.taken[key] = true
	}
	return c
}

// choosePort returns a port for p, or 0 when none is free.
func (o *objects) choosePort(c *portChoice, p *clusterpb.Port, serviceID string) uint32 {
	protocol, free := port.Protocol(p), port.IngressRange()
	for _, have := range c.preferred {
		key := port.Of(have)
		if have.GetPublished() != 0 && have.GetTarget() == p.GetTarget() && !port.HasHostMode(have) &&
			key.Protocol == protocol && !c.taken[key] {
			c.taken[key] = true
			return have.GetPublished()
		}
	}
	for n := max(c.next[protocol], free.First); n <= free.Last; n++ {
		c.next[protocol] = n + 1
		if key := (port.Key{Protocol: protocol, Number: n}); !c.taken[key] && o.portFree(key, serviceID) {
			c.taken[key] = true
			return n
		}
	}
	return 0
}

func (o *objects) portFree(key port.Key, serviceID string) bool {
	for other := range o.services.with(serviceByPort, key.String()) {
		if other.GetId() != serviceID {
			return false
		}
	}
	return !o.balancers.has(balancerByPort, key.String())
}

// checkPorts rejects the cluster's own ports, which the "own" argument lists, and the ports that balancers publish.
// Like Docker, it also rejects a port that is published by two services, or twice by one service. Different services
// may share a port in host mode, because the scheduler places their tasks on different nodes.
func (o *objects) checkPorts(serviceID string, ports []*clusterpb.Port, own map[port.Key]string) error {
	keys := publishedKeys(ports)
	slices.SortFunc(keys, port.Key.Compare)
	for i := 1; i < len(keys); i++ {
		if keys[i] == keys[i-1] {
			return reject(invalid, "port %s is published twice", keys[i])
		}
	}
	for _, p := range ports {
		key := port.Of(p)
		if owner := own[key]; owner != "" {
			return reject(invalid, "port %s cannot be published: %s", key, owner)
		}
		if err := o.checkNodePort(key, nil); err != nil {
			return err
		}
		for other := range o.services.with(serviceByPort, key.String()) {
			if other.GetId() != serviceID && (!port.HasHostMode(p) || publishes(other, key)) {
				return reject(alreadyExists, "port %s is published by service %s", key, other.GetSpec().GetName())
			}
		}
	}
	return nil
}

// copyPortRestrictions copies the current host IP and allow list of a service's ports to its tasks. The tasks would
// otherwise keep their old values, because changing these settings does not replace tasks. The tasks' values matter
// after the service drops a port, because the tasks keep serving the port for a while. If the tasks had outdated
// restrictions, the port could be open to all clients again.
func (tx *tx) copyPortRestrictions(serviceID string, ports []*clusterpb.Port) {
	// Collect first, because the table must not be written during iteration.
	for _, old := range slices.Collect(tx.tasks.with(taskByService, serviceID)) {
		limited := slices.Clone(old.GetPorts())
		for i, p := range limited {
			for _, now := range ports {
				if port.Of(p) == port.Of(now) && !port.HasHostMode(p) && !port.HasHostMode(now) &&
					(p.GetHostIp() != now.GetHostIp() || !slices.Equal(p.GetAllow(), now.GetAllow())) {
					limited[i] = shallow(p)
					limited[i].HostIp, limited[i].Allow = now.GetHostIp(), now.GetAllow()
				}
			}
		}
		if !slices.Equal(limited, old.GetPorts()) && !lifecycle.Ended(old.GetStatus().GetState()) {
			t := shallow(old)
			t.Ports = limited
			tx.setTask(t)
		}
	}
}

// publishes reports whether the service publishes the port on every node.
func publishes(s *clusterpb.Service, key port.Key) bool {
	return slices.ContainsFunc(s.GetPorts(), func(p *clusterpb.Port) bool {
		return !port.HasHostMode(p) && port.Of(p) == key
	})
}

// publishedKeys returns the keys of the ports that have a published number. A host-mode port without a published number
// gets its number from the node.
func publishedKeys(ports []*clusterpb.Port) []port.Key {
	var keys []port.Key
	for _, p := range ports {
		if p.GetPublished() != 0 {
			keys = append(keys, port.Of(p))
		}
	}
	return keys
}

// portIndex returns the index values of the service's ports.
func portIndex(s *clusterpb.Service) (texts []string) {
	for _, key := range publishedKeys(s.GetPorts()) {
		texts = append(texts, key.String())
	}
	return texts
}

// ownPorts returns the ports that nodes use for the cluster itself, each with a description of its use. A service that
// published one of these ports would disconnect the nodes from the cluster, and the service could then no longer be
// removed.
//
// The result omits the ports that the old service already publishes, unless the next spec changes their mode. Such a
// port conflicts with a node only if the node started to listen on the port after it was published. That node is
// excluded from the routing mesh for that port, and no other node is affected.
func (o *objects) ownPorts(old *clusterpb.Service, next *clusterpb.ServiceSpec) map[port.Key]string {
	own := make(map[port.Key]string)
	for value := range o.nodes.values(nodeByPort) {
		// Name the node with the highest ID, so that the error text is the same as in older releases.
		n := o.nodes.last(nodeByPort, value)
		for _, key := range port.OfNode(n) {
			if key.String() == value {
				own[key] = "node " + n.GetDescription().GetHostname() + " listens on it for the cluster"
			}
		}
	}
	if number := o.cluster.one().GetDataPathPort(); number != 0 {
		own[port.UDP(number)] = "the traffic between nodes uses it"
	}
	for _, p := range old.GetPorts() {
		changesMode := slices.ContainsFunc(next.GetPorts(), func(q *clusterpb.Port) bool {
			return port.Of(q) == port.Of(p) && port.HasHostMode(q) != port.HasHostMode(p)
		})
		if !changesMode {
			delete(own, port.Of(p))
		}
	}
	return own
}

func ownPortIndex(n *clusterpb.Node) (values []string) {
	for _, key := range port.OfNode(n) {
		values = append(values, key.String())
	}
	return values
}

// Contested returns the cluster ports of node n that a service or balancer also publishes in ingress mode. On these
// ports, no task is reachable through n.
func (s *State) Contested(n *clusterpb.Node) (ports []port.Key) {
	for _, key := range port.OfNode(n) {
		if _, ok := s.PublishedBy(key); ok || objectsOf(s).balancers.has(balancerByPort, key.String()) {
			ports = append(ports, key)
		}
	}
	return ports
}
