package state

import (
	"cmp"
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/port"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

const networkByName = 0

// KindNetwork is the kind of networks.
const KindNetwork Kind = "network"

func networkKind() *kind[*clusterpb.Network] {
	return &kind[*clusterpb.Network]{
		name: KindNetwork,
		key:  (*clusterpb.Network).GetId,
		indexes: []func(*clusterpb.Network) []string{
			networkByName: func(n *clusterpb.Network) []string {
				if n.GetRemoved() {
					return nil
				}
				return []string{n.GetSpec().GetName()}
			},
		},
		item: func(n *clusterpb.Network) *raftpb.SnapshotItem {
			return &raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_Network{Network: n}}
		},
		object:    (*raftpb.SnapshotItem).GetNetwork,
		returnsID: true,
	}
}

// Network returns the network with that id.
func (s *State) Network(id string) (*clusterpb.Network, bool) { return objectsOf(s).networks.get(id) }

// NetworkByName returns the network with that name.
func (o *objects) NetworkByName(name string) (*clusterpb.Network, bool) {
	for n := range o.networks.with(networkByName, name) {
		return n, true
	}
	return nil, false
}

// Networks yields every network, ordered by ID. It includes the ingress network even after its
// removal.
func (s *State) Networks() iter.Seq[*clusterpb.Network] { return objectsOf(s).networks.all() }

// ServicesIn yields the services whose specs name the network, ordered by id.
func (o *objects) ServicesIn(networkName string) iter.Seq[*clusterpb.Service] {
	return o.services.with(serviceByNetwork, networkName)
}

// TasksIn yields the unfinished tasks in the network, ordered by ID. In a predefined network, they are ordered by
// service ID first.
func (o *objects) TasksIn(networkID string) iter.Seq[*clusterpb.Task] {
	switch {
	case network.IsPredefined(networkID):
		return o.tasksWith(networkID)
	case networkID != network.Ingress:
		return o.tasks.with(taskByNetwork, networkID)
	}
	return func(yield func(*clusterpb.Task) bool) {
		for t := range o.tasks.all() {
			if !lifecycle.Ended(t.GetStatus().GetState()) && len(network.Answering(t.GetAttachments())) > 0 && !yield(t) {
				return
			}
		}
	}
}

// tasksWith yields the unfinished tasks in a predefined network, ordered by service ID.
func (o *objects) tasksWith(predefined string) iter.Seq[*clusterpb.Task] {
	return func(yield func(*clusterpb.Task) bool) {
		for svc := range o.ServicesIn(predefined) {
			for t := range o.tasks.with(taskByService, svc.GetId()) {
				if !lifecycle.Ended(t.GetStatus().GetState()) && network.Instead(t.GetSpec()) == predefined && !yield(t) {
					return
				}
			}
		}
	}
}

// networkIndex returns the network names that are listed in the service's spec.
func networkIndex(s *clusterpb.Service) (names []string) {
	for _, a := range s.GetSpec().GetTask().GetNetworks() {
		names = append(names, a.GetNetwork())
	}
	return names
}

// attachmentIndex returns the IDs of an unfinished task's networks. It omits ingress, which all
// tasks are in.
func attachmentIndex(t *clusterpb.Task) (ids []string) {
	if lifecycle.Ended(t.GetStatus().GetState()) {
		return nil
	}
	for _, a := range network.Own(t.GetAttachments()) {
		ids = append(ids, a.GetNetworkId())
	}
	return ids
}

// CreateNetwork creates a network with the subnets that its creator chose.
func CreateNetwork(c *raftpb.CreateNetwork) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_CreateNetwork{CreateNetwork: c}}
}

// DeleteNetwork removes an unused network.
func DeleteNetwork(id string) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_DeleteNetwork{DeleteNetwork: &raftpb.DeleteNetwork{Id: id}}}
}

func (tx *tx) createNetwork(c *raftpb.CreateNetwork) error {
	name := c.GetSpec().GetName()
	if c.GetId() == "" || name == "" {
		return reject(invalid, "a network needs an id and a name")
	}
	old, exists := tx.networks.get(c.GetId())
	switch {
	case exists && c.GetId() == network.Ingress && !old.GetRemoved():
		return reject(alreadyExists, "published ports lead into network %s, and into one alone: remove that first", old.GetSpec().GetName())
	case exists && !old.GetRemoved():
		return reject(alreadyExists, "network %s exists already", name)
	}
	if tx.networks.has(networkByName, name) {
		return rejectName("network", name, "")
	}
	if err := checkSubnets(name, c.GetSubnets(), tx.otherNetworks(c.GetId())); err != nil {
		return err
	}
	now := timestamppb.New(tx.now)
	ports, _ := tx.networks.get(network.Ingress)
	n := &clusterpb.Network{
		Id: c.GetId(), Version: tx.index, CreatedAt: now, UpdatedAt: now, Spec: c.GetSpec(), Subnets: c.GetSubnets(),
		Encrypted: network.IsEncrypted(c.GetSpec()) || ports.GetEncrypted(), DockerForm: c.GetDockerForm(),
	}
	if exists {
		n.Encrypted = network.IsEncrypted(c.GetSpec())
		n.Former = tx.subnetsInUse(network.Subnets(old), n.GetSubnets())
	}
	set(tx, &tx.networks, n)
	if exists && n.GetEncrypted() {
		tx.encryptAll()
	}
	return nil
}

// encryptAll enables encryption on every network, once the ingress network is encrypted. Encryption is never disabled
// again, so that encrypted traffic never unexpectedly reverts to plain text.
func (tx *tx) encryptAll() {
	// Collect first, because the table must not be written during iteration.
	for _, old := range slices.Collect(tx.networks.all()) {
		if !old.GetEncrypted() {
			n := shallow(old)
			n.Encrypted = true
			set(tx, &tx.networks, n)
		}
	}
}

// otherNetworks yields all networks except the one with the given ID.
func (o *objects) otherNetworks(id string) iter.Seq[*clusterpb.Network] {
	return func(yield func(*clusterpb.Network) bool) {
		for n := range o.networks.all() {
			if n.GetId() != id && !yield(n) {
				return
			}
		}
	}
}

// subnetsInUse returns the ingress network's former subnets that are still in use. A former subnet is in use if it
// contains an unfinished task's ingress address, and no current subnet contains that address.
func (tx *tx) subnetsInUse(former, present []string) (list []string) {
	for _, subnet := range former {
		for t := range tx.TasksIn(network.Ingress) {
			if hasAddressIn(t, subnet, present) {
				list = append(list, subnet)
				break
			}
		}
	}
	return list
}

func hasAddressIn(t *clusterpb.Task, subnet string, but []string) bool {
	return slices.ContainsFunc(network.Answering(t.GetAttachments()), func(addr string) bool {
		in := func(subnet string) bool {
			a, _ := netip.ParseAddr(addr)
			p, _ := netip.ParsePrefix(subnet)
			return p.Contains(a)
		}
		return in(subnet) && !slices.ContainsFunc(but, in)
	})
}

// releaseSubnets releases a former subnet of a recreated ingress network when the last task in that
// subnet has ended.
func (tx *tx) releaseSubnets(ended *clusterpb.Task) {
	old, _ := tx.networks.get(network.Ingress)
	if !slices.ContainsFunc(old.GetFormer(), func(subnet string) bool { return hasAddressIn(ended, subnet, old.GetSubnets()) }) {
		return
	}
	if left := tx.subnetsInUse(old.GetFormer(), old.GetSubnets()); len(left) < len(old.GetFormer()) {
		n := shallow(old)
		n.Former = left
		set(tx, &tx.networks, n)
	}
}

// checkSubnets rejects a new network's subnets if they are not valid prefixes or overlap another
// network, because an address must identify its network. A conflict means that the creator read a
// stale state.
func checkSubnets(name string, subnets []string, others iter.Seq[*clusterpb.Network]) error {
	var mine []netip.Prefix
	for _, text := range subnets {
		p, err := netip.ParsePrefix(text)
		if err != nil || p != p.Masked() {
			return reject(invalid, "network %s: %q is not a prefix such as 10.0.0.0/16", name, text)
		}
		for _, other := range mine {
			if other.Overlaps(p) {
				return reject(invalid, "network %s: its subnets %s and %s overlap", name, other, p)
			}
		}
		mine = append(mine, p)
		for other := range others {
			if overlaps(other, p) {
				return reject(conflict, "network %s: %s overlaps network %s", name, p, other.GetSpec().GetName())
			}
		}
	}
	return nil
}

func overlaps(n *clusterpb.Network, p netip.Prefix) bool {
	for _, text := range network.Subnets(n) {
		if own, err := netip.ParsePrefix(text); err == nil && own.Overlaps(p) {
			return true
		}
	}
	return false
}

// deleteNetwork removes the network. It fails if a service or balancer references the network, or if an unfinished task
// or a standalone container is attached to it. The ingress network is the exception: it is only marked as removed, and
// only published ports prevent its removal.
func (tx *tx) deleteNetwork(d *raftpb.DeleteNetwork) error {
	if network.IsPredefined(d.GetId()) {
		return reject(invalid, "network %s cannot be removed: every node has it", d.GetId())
	}
	n, ok := tx.networks.get(d.GetId())
	if !ok || n.GetRemoved() {
		return reject(notFound, "network %s is gone", d.GetId())
	}
	if err := tx.checkBalancersIn(n); err != nil {
		return err
	}
	name := n.GetSpec().GetName()
	var users []string
	if n.GetId() == network.Ingress {
		for svc := range tx.services.all() {
			if slices.ContainsFunc(svc.GetPorts(), port.IsMeshed) {
				users = append(users, svc.GetSpec().GetName())
			}
		}
		if len(users) > 0 {
			return reject(precondition, "network %s is in use by the published ports of %s", name, formatServiceNames(users))
		}
		closed := shallow(n)
		closed.Removed, closed.Version, closed.UpdatedAt = true, tx.index, timestamppb.New(tx.now)
		set(tx, &tx.networks, closed)
		return nil
	}
	for svc := range tx.ServicesIn(name) {
		users = append(users, svc.GetSpec().GetName())
	}
	if len(users) > 0 {
		return reject(precondition, "network %s is in use by %s", name, formatServiceNames(users))
	}
	for t := range tx.TasksIn(n.GetId()) {
		users = append(users, cmp.Or(t.GetServiceName(), t.GetServiceId()))
	}
	if len(users) > 0 {
		return reject(precondition, "network %s is in use until the tasks of %s have stopped", name, formatServiceNames(users))
	}
	for node, e := range tx.endpointsIn(n.GetId()) {
		return reject(precondition, "network %s has active endpoints: stop or disconnect container %s on node %s first",
			name, e.GetNames()[0], lifecycle.NodeName(node))
	}
	remove(tx, &tx.networks, n)
	return nil
}

// formatServiceNames lists the first few distinct service names and the number of remaining ones.
func formatServiceNames(names []string) string {
	const most = 3
	slices.Sort(names)
	names = slices.Compact(names)
	switch more := len(names) - most; {
	case len(names) == 1:
		return "service " + names[0]
	case more > 0:
		return fmt.Sprintf("services %s and %d more", strings.Join(names[:most], ", "), more)
	}
	return "services " + strings.Join(names, ", ")
}

// ConnectTask connects a task to an additional network.
func ConnectTask(c *raftpb.ConnectTask) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_ConnectTask{ConnectTask: c}}
}

// DisconnectTask disconnects a task from a network.
func DisconnectTask(id, networkID string) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_DisconnectTask{DisconnectTask: &raftpb.DisconnectTask{Id: id, NetworkId: networkID}}}
}

func (tx *tx) connectTask(c *raftpb.ConnectTask) error {
	old, n, err := tx.connectionTarget(c.GetId(), c.GetNetworkId())
	if err != nil {
		return err
	}
	name := n.GetSpec().GetName()
	if network.In(old.GetAttachments(), n.GetId()) != nil {
		return reject(alreadyExists, "task %s is in network %s already", old.GetId(), name)
	}
	if err := tx.checkAliases(old.GetServiceId(), old.GetServiceName(), &clusterpb.AttachmentSpec{Network: name, Aliases: c.GetAliases()}); err != nil {
		return err
	}
	// Allocate the address like a VIP: from the top of the subnet, where addresses have been unused for a long time.
	own, err := tx.ownAddress(n, nil, c.GetAddresses())
	if err != nil {
		return err
	}
	own.Aliases = c.GetAliases()
	t := shallow(old)
	t.Attachments = append(slices.Clip(old.GetAttachments()), own)
	tx.setTask(t)
	return nil
}

func (tx *tx) disconnectTask(d *raftpb.DisconnectTask) error {
	old, n, err := tx.connectionTarget(d.GetId(), d.GetNetworkId())
	if err != nil {
		return err
	}
	left := network.In(old.GetAttachments(), n.GetId())
	if left == nil {
		return reject(notFound, "task %s is not in network %s", old.GetId(), n.GetSpec().GetName())
	}
	t := shallow(old)
	t.Attachments = slices.DeleteFunc(slices.Clone(old.GetAttachments()), func(a *clusterpb.Attachment) bool { return a == left })
	tx.setTask(t)
	tx.releaseVirtual(t)
	return nil
}

// connectionTarget looks up the task and the network of a connect or disconnect. The task must have
// addresses, and the network must allow the operation.
func (tx *tx) connectionTarget(taskID, networkID string) (*clusterpb.Task, *clusterpb.Network, error) {
	t, ok := tx.tasks.get(taskID)
	switch {
	case !ok:
		return nil, nil, reject(notFound, "task %s is gone", taskID)
	case lifecycle.Ended(t.GetStatus().GetState()) || t.GetDesired() > lifecycle.Running:
		return nil, nil, reject(precondition, "task %s does not run any more", taskID)
	case len(t.GetAttachments()) == 0:
		return nil, nil, reject(precondition, "task %s has no address of its own", taskID)
	case networkID == network.Ingress:
		return nil, nil, reject(invalid, "every task is in network %s, and stays there", networkID)
	}
	n, ok := tx.networks.get(networkID)
	if !ok {
		return nil, nil, reject(notFound, "network %s is gone", networkID)
	}
	return t, n, nil
}
