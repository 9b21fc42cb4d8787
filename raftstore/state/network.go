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

// KindNetwork is of networks.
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
		object:  (*raftpb.SnapshotItem).GetNetwork,
		answers: true,
	}
}

// Network returns the network with that id.
func (s *State) Network(id string) (*clusterpb.Network, bool) { return s.networks.get(id) }

// NetworkByName returns the network with that name.
func (o *objects) NetworkByName(name string) (*clusterpb.Network, bool) {
	for n := range o.networks.with(networkByName, name) {
		return n, true
	}
	return nil, false
}

// Networks yields every network, ordered by id: also that of published ports when it
// was removed.
func (s *State) Networks() iter.Seq[*clusterpb.Network] { return s.networks.all() }

// ServicesIn yields the services whose specs name the network, ordered by id.
func (o *objects) ServicesIn(networkName string) iter.Seq[*clusterpb.Service] {
	return o.services.with(serviceByNetwork, networkName)
}

// TasksIn yields the tasks in the network that have not ended, ordered by id.
func (o *objects) TasksIn(networkID string) iter.Seq[*clusterpb.Task] {
	switch {
	case network.IsPredefined(networkID):
		return tasksWith(o, networkID)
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

// tasksWith yields the tasks with a predefined network that have not ended, by the ids
// of their services.
func tasksWith(o *objects, predefined string) iter.Seq[*clusterpb.Task] {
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

// networkIndex returns the names of the networks that the service's spec names.
func networkIndex(s *clusterpb.Service) (names []string) {
	for _, a := range s.GetSpec().GetTask().GetNetworks() {
		names = append(names, a.GetNetwork())
	}
	return names
}

// attachmentIndex returns the ids of the networks that an unfinished task is in,
// but for ingress: all are in that.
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

// DeleteNetwork removes a network that nobody uses.
func DeleteNetwork(id string) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_DeleteNetwork{DeleteNetwork: &raftpb.DeleteNetwork{Id: id}}}
}

func (tx *tx) createNetwork(c *raftpb.CreateNetwork) error {
	name := c.GetSpec().GetName()
	if c.GetId() == "" || name == "" {
		return refuse(invalid, "a network needs an id and a name")
	}
	old, exists := tx.networks.get(c.GetId())
	switch {
	case exists && c.GetId() == network.Ingress && !old.GetRemoved():
		return refuse(alreadyExists, "published ports lead into network %s, and into one alone: remove that first", old.GetSpec().GetName())
	case exists && !old.GetRemoved():
		return refuse(alreadyExists, "network %s exists already", name)
	}
	if tx.networks.has(networkByName, name) {
		return refuse(alreadyExists, "a network named %q exists already", name)
	}
	if err := checkSubnets(name, c.GetSubnets(), otherNetworks(&tx.objects, c.GetId())); err != nil {
		return err
	}
	now := timestamppb.New(tx.now)
	ports, _ := tx.networks.get(network.Ingress)
	n := &clusterpb.Network{
		Id: c.GetId(), Version: tx.index, CreatedAt: now, UpdatedAt: now, Spec: c.GetSpec(), Subnets: c.GetSubnets(),
		Encrypted: network.IsEncrypted(c.GetSpec()) || ports.GetEncrypted(),
	}
	if exists {
		n.Encrypted = network.IsEncrypted(c.GetSpec())
		n.Former = inhabited(tx, network.Subnets(old), n.GetSubnets())
	}
	set(tx, &tx.networks, n)
	if exists && n.GetEncrypted() {
		encryptAll(tx)
	}
	return nil
}

// encryptAll encrypts every network, as published ports are by now. Nothing does the
// opposite: nobody is to find that what was secret is sent in plain text since.
func encryptAll(tx *tx) {
	// Collected first, for the table must not be written while it is read.
	for _, old := range slices.Collect(tx.networks.all()) {
		if !old.GetEncrypted() {
			n := shallow(old)
			n.Encrypted = true
			set(tx, &tx.networks, n)
		}
	}
}

// others yields all networks but the one with that id.
func otherNetworks(o *objects, id string) iter.Seq[*clusterpb.Network] {
	return func(yield func(*clusterpb.Network) bool) {
		for n := range o.networks.all() {
			if n.GetId() != id && !yield(n) {
				return
			}
		}
	}
}

// inhabited returns those of the former subnets in which a task that has not ended has
// an address for published ports that is in none of the present ones.
func inhabited(tx *tx, former, present []string) (list []string) {
	for _, subnet := range former {
		for t := range tx.TasksIn(network.Ingress) {
			if answersIn(t, subnet, present) {
				list = append(list, subnet)
				break
			}
		}
	}
	return list
}

func answersIn(t *clusterpb.Task, subnet string, but []string) bool {
	return slices.ContainsFunc(network.Answering(t.GetAttachments()), func(addr string) bool {
		in := func(subnet string) bool {
			a, _ := netip.ParseAddr(addr)
			p, _ := netip.ParsePrefix(subnet)
			return p.Contains(a)
		}
		return in(subnet) && !slices.ContainsFunc(but, in)
	})
}

// releaseSubnets gives up the subnets that the network of published ports had before
// it was made anew, when the task that has ended was the last in one.
func releaseSubnets(tx *tx, ended *clusterpb.Task) {
	old, _ := tx.networks.get(network.Ingress)
	if !slices.ContainsFunc(old.GetFormer(), func(subnet string) bool { return answersIn(ended, subnet, old.GetSubnets()) }) {
		return
	}
	if left := inhabited(tx, old.GetFormer(), old.GetSubnets()); len(left) < len(old.GetFormer()) {
		n := shallow(old)
		n.Former = left
		set(tx, &tx.networks, n)
	}
}

// checkSubnets refuses a new network what is no prefix, or what another network
// has a part of: an address says which network it is of. A conflict means that
// the creator looked at an older state.
func checkSubnets(name string, subnets []string, others iter.Seq[*clusterpb.Network]) error {
	var mine []netip.Prefix
	for _, text := range subnets {
		p, err := netip.ParsePrefix(text)
		if err != nil || p != p.Masked() {
			return refuse(invalid, "network %s: %q is not a prefix such as 10.0.0.0/16", name, text)
		}
		for _, other := range mine {
			if other.Overlaps(p) {
				return refuse(invalid, "network %s: its subnets %s and %s overlap", name, other, p)
			}
		}
		mine = append(mine, p)
		for other := range others {
			if overlaps(other, p) {
				return refuse(conflict, "network %s: %s overlaps network %s", name, p, other.GetSpec().GetName())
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

// deleteNetwork removes the network, unless a service names it or a task that
// has not ended is in it.
func (tx *tx) deleteNetwork(d *raftpb.DeleteNetwork) error {
	if network.IsPredefined(d.GetId()) {
		return refuse(invalid, "network %s cannot be removed: every node has it", d.GetId())
	}
	n, ok := tx.networks.get(d.GetId())
	if !ok || n.GetRemoved() {
		return refuse(notFound, "network %s is gone", d.GetId())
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
			return refuse(precondition, "network %s is in use by the published ports of %s", name, servicesNamed(users))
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
		return refuse(precondition, "network %s is in use by %s", name, servicesNamed(users))
	}
	for t := range tx.TasksIn(n.GetId()) {
		users = append(users, cmp.Or(t.GetServiceName(), t.GetServiceId()))
	}
	if len(users) > 0 {
		return refuse(precondition, "network %s is in use until the tasks of %s have stopped", name, servicesNamed(users))
	}
	remove(tx, &tx.networks, n)
	return nil
}

// servicesNamed names the first services, each once, and says how many more there
// are.
func servicesNamed(names []string) string {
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

// ConnectTask puts a task into one more network.
func ConnectTask(c *raftpb.ConnectTask) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_ConnectTask{ConnectTask: c}}
}

// DisconnectTask takes a task out of a network.
func DisconnectTask(id, networkID string) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_DisconnectTask{DisconnectTask: &raftpb.DisconnectTask{Id: id, NetworkId: networkID}}}
}

func connectTask(tx *tx, c *raftpb.ConnectTask) error {
	old, n, err := connected(tx, c.GetId(), c.GetNetworkId())
	if err != nil {
		return err
	}
	name := n.GetSpec().GetName()
	if network.In(old.GetAttachments(), n.GetId()) != nil {
		return refuse(alreadyExists, "task %s is in network %s already", old.GetId(), name)
	}
	if err := tx.checkAliases(old.GetServiceId(), old.GetServiceName(), &clusterpb.AttachmentSpec{Network: name, Aliases: c.GetAliases()}); err != nil {
		return err
	}
	// Like a service's: a free one from the top, which rested for long.
	own, err := ownAddress(tx, n, nil, c.GetAddresses())
	if err != nil {
		return err
	}
	own.Aliases = c.GetAliases()
	t := shallow(old)
	t.Attachments = append(slices.Clip(old.GetAttachments()), own)
	tx.setTask(t)
	return nil
}

func disconnectTask(tx *tx, d *raftpb.DisconnectTask) error {
	old, n, err := connected(tx, d.GetId(), d.GetNetworkId())
	if err != nil {
		return err
	}
	left := network.In(old.GetAttachments(), n.GetId())
	if left == nil {
		return refuse(notFound, "task %s is not in network %s", old.GetId(), n.GetSpec().GetName())
	}
	t := shallow(old)
	t.Attachments = slices.DeleteFunc(slices.Clone(old.GetAttachments()), func(a *clusterpb.Attachment) bool { return a == left })
	tx.setTask(t)
	tx.releaseVirtual(t)
	return nil
}

// connected returns a task that has addresses, and a network that it can enter or
// leave.
func connected(tx *tx, taskID, networkID string) (*clusterpb.Task, *clusterpb.Network, error) {
	t, ok := tx.tasks.get(taskID)
	switch {
	case !ok:
		return nil, nil, refuse(notFound, "task %s is gone", taskID)
	case lifecycle.Ended(t.GetStatus().GetState()) || t.GetDesired() > lifecycle.Running:
		return nil, nil, refuse(precondition, "task %s does not run any more", taskID)
	case len(t.GetAttachments()) == 0:
		return nil, nil, refuse(precondition, "task %s has no address of its own", taskID)
	case networkID == network.Ingress:
		return nil, nil, refuse(invalid, "every task is in network %s, and stays there", networkID)
	}
	n, ok := tx.networks.get(networkID)
	if !ok {
		return nil, nil, refuse(notFound, "network %s is gone", networkID)
	}
	return t, n, nil
}
