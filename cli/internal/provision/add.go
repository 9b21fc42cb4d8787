package provision

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/sshcontext"
	"github.com/muster/muster/client"
	"github.com/muster/muster/internal/cidr"
	"github.com/muster/muster/internal/sshconn"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/proto/spec"
)

// addressScript prints the source address of the route to $1, and the addresses of the interfaces that follow.
const addressScript = `ip -o route get "$1" | sed -n 's/.* src \([^ ]*\).*/\1/p'; shift
for device; do ip -o address show dev "$device" scope global | sed 's|.* inet6\{0,1\} \([^/ ]*\).*|\1|'; done`

// Add describes new nodes on remote hosts.
type Add struct {
	Options
	Targets []sshconn.Target
	Role    clusterpb.NodeRole
	// Request has the settings for each node. Run adds the token and the manager's address.
	Request *nodepb.JoinClusterRequest
}

// adder is one run of an Add.
type adder struct {
	*provisioner
	add      Add
	managers grpc.ClientConnInterface
	cluster  *clusterpb.Cluster
	members  []*clusterpb.Node
	// version is the leader's version.
	version string
	// firewalls is true if the user has agreed to changes of firewalls.
	firewalls bool
	// voting serializes the joins of managers, because each changes the quorum.
	voting sync.Mutex
}

// Run installs the cluster's version on the hosts and joins them. A host that fails does not stop the others.
func (in Add) Run(ctx context.Context, env *command.Env) error {
	p, err := newProvisioner(ctx, env, in.Options)
	if err != nil {
		return err
	}
	hosts := make([]*host, len(in.Targets))
	for i, t := range in.Targets {
		hosts[i] = &host{target: t}
	}
	defer p.close(hosts...)
	a := &adder{provisioner: p, add: in}
	if err := a.readCluster(ctx); err != nil {
		return err
	}
	p.each(ctx, hosts, p.logIn, a.check)
	rejectDuplicates(hosts)
	if a.firewalls = p.mayOpenFirewalls(ctx, hosts); a.firewalls {
		if err := a.openFirewalls(ctx, hosts); err != nil {
			return err
		}
	}
	p.each(ctx, hosts, p.provideRunc, p.upload, p.install, p.start, checkDaemon, a.join)
	if !in.Request.GetSkipPathCheck() {
		p.each(ctx, hosts, p.testDataPath)
	}
	if c, err := env.Selected(); err == nil && in.Role == role.Manager {
		if err := sshcontext.Refresh(ctx, a.managers, env.Contexts(), &c); err != nil {
			env.Warn("context " + c.Name + " was not updated: " + command.Text(err))
		}
	}
	return failures(ctx, hosts...)
}

func (a *adder) readCluster(ctx context.Context) (err error) {
	if a.managers, err = a.env.Control(); err != nil {
		return err
	}
	api := controlpb.NewClusterServiceClient(a.managers)
	token, err := api.GetJoinToken(ctx, &controlpb.GetJoinTokenRequest{Role: a.add.Role})
	if err != nil {
		return err
	}
	a.add.Request.Token, a.add.Request.RemoteAddr = token.GetToken(), token.GetAddr()
	if addr, _ := netip.ParseAddrPort(token.GetAddr()); addr.Addr().IsLoopback() {
		return fmt.Errorf(`other hosts cannot reach the manager's address, %s: run "muster swarm move --advertise-addr IP" first`, addr)
	}
	c, err := api.GetCluster(ctx, &controlpb.GetClusterRequest{})
	if err != nil {
		return err
	}
	a.cluster = c.GetCluster()
	views, err := client.ListNodes(ctx, controlpb.NewNodeServiceClient(a.managers))
	for _, v := range views {
		a.members = append(a.members, v.GetNode())
		if v.GetLeader() {
			a.version = v.GetNode().GetDescription().GetVersion()
		}
	}
	if err == nil && a.version == "" {
		return call.ErrNoLeader()
	}
	return err
}

func (a *adder) check(ctx context.Context, h *host) error {
	if err := cmp.Or(h.facts.checkPlatform(), h.facts.checkMembership(a.cluster.GetId())); err != nil {
		return err
	}
	if h.facts.nodeID == "" {
		return a.planInstall(ctx, h, a.version)
	}
	i := slices.IndexFunc(a.members, func(n *clusterpb.Node) bool { return n.GetId() == h.facts.nodeID })
	switch {
	case i < 0:
		return fmt.Errorf(`the host's node, %s, was removed from the cluster: run "muster swarm leave --force" there first`, h.facts.nodeID)
	case role.Desired(a.members[i]) != a.add.Role:
		return fmt.Errorf(`the host is already a %s of the cluster: change its role with "muster node promote" or "muster node demote"`, roleName(role.Desired(a.members[i])))
	}
	return nil
}

// rejectDuplicates fails each additional name of a host, because two uploads would write to the same file.
func rejectDuplicates(hosts []*host) {
	seen := make(map[string]*host)
	for _, h := range working(hosts) {
		if first := seen[h.facts.instance]; first != nil && h.facts.instance != "" {
			h.err = fmt.Errorf("this is the same host as %s: specify it once", first.target.Account())
		} else {
			seen[h.facts.instance] = h
		}
	}
}

// openFirewalls lets the hosts and the existing nodes reach each other. A failure on an existing node is only a
// warning, because its firewall may already be open. The join and the final test detect a closed one.
func (a *adder) openFirewalls(ctx context.Context, hosts []*host) error {
	var (
		mu    sync.Mutex
		added []string
	)
	a.each(ctx, hosts, func(ctx context.Context, h *host) error {
		addrs, err := a.addressesOf(ctx, h)
		mu.Lock()
		defer mu.Unlock()
		added = append(added, addrs...)
		return err
	})
	all := slices.Clone(added)
	for _, n := range a.members {
		d := n.GetDescription()
		all = append(all, call.Host(d.GetControlAddr()), d.GetDataAddr(), call.Host(n.GetStatus().GetAddr()))
	}
	dataPath := cmp.Or(a.cluster.GetDataPathPort(), spec.DefaultDataPathPort)
	a.each(ctx, hosts, func(ctx context.Context, h *host) error {
		own := ports{portOf(a.add.Request.GetListenAddr(), spec.DefaultControlPort), spec.DefaultGossipPort, dataPath}
		return a.configureFirewall(ctx, h, append(h.facts.firewall.allowDevices(own), h.facts.firewall.allowPeers(own, parseAddrs(all...))...))
	})
	if len(working(hosts)) == 0 {
		return nil
	}
	members, err := a.membersAsHosts(ctx, a.members)
	a.each(ctx, members, func(ctx context.Context, m *host) error {
		defer m.close()
		n := a.members[slices.Index(members, m)]
		if lifecycle.Down(n) {
			return errNodeDown
		}
		if err := a.logInToMember(ctx, m); err != nil {
			return err
		}
		d := n.GetDescription()
		own := ports{portOf(d.GetControlAddr(), spec.DefaultControlPort), portOf(d.GetGossipAddr(), spec.DefaultGossipPort), dataPath}
		return a.configureFirewall(ctx, m, m.facts.firewall.allowPeers(own, parseAddrs(added...)))
	})
	for _, m := range members {
		if m.err != nil && ctx.Err() == nil {
			a.printf(m, "warning: the firewall is not configured for the new nodes: %s", command.Text(m.err))
		}
	}
	return err
}

// addressesOf returns the addresses from which a new node will contact the others.
func (a *adder) addressesOf(ctx context.Context, h *host) (addrs []string, _ error) {
	r := a.add.Request
	args := []string{call.Host(r.GetRemoteAddr())}
	for _, flag := range []string{call.Host(r.GetAdvertiseAddr()), r.GetDataPathAddr()} {
		if _, err := netip.ParseAddr(flag); err == nil {
			addrs = append(addrs, flag)
		} else if flag != "" {
			args = append(args, flag)
		}
	}
	// Behind 1:1 NAT, the host's packets arrive from a public address that it does not have.
	manager, _ := netip.ParseAddr(args[0])
	if public, _ := netip.ParseAddr(h.target.Host); cidr.IsPublic(public) && cidr.IsPublic(manager) {
		addrs = append(addrs, public.String())
	}
	output, err := h.shell.run(ctx, addressScript, args...)
	if addrs = append(addrs, strings.Fields(output)...); err == nil && len(parseAddrs(addrs...)) == 0 {
		err = fmt.Errorf("%s; specify it with --advertise-addr", output)
	}
	if err != nil {
		return nil, fmt.Errorf("determine the host's address: %w", err)
	}
	return addrs, nil
}

func (a *adder) join(ctx context.Context, h *host) error {
	if a.add.Role == role.Manager {
		a.voting.Lock()
		defer a.voting.Unlock()
	}
	if a.env.Screen != nil { // a log gets only the result
		a.printf(h, "joining the cluster")
	}
	r, err := a.joinWithOwnToken(ctx, h.local())
	outcome := "joined the cluster as"
	switch {
	case err == nil:
		h.nodeID = r.GetNodeId()
		a.warn(h, r.GetWarnings())
	case isStillMember(ctx, h, err, a.cluster.GetId()):
		outcome = "is already"
	case !a.firewalls && errdefs.IsUnavailable(err):
		return fmt.Errorf("%s; if the managers have a firewall, use --open-firewall", command.Text(err))
	case errdefs.IsUnavailable(err):
		return fmt.Errorf("%s; if the host is behind NAT, specify it by its public IP address, so that the firewalls admit it", command.Text(err))
	default:
		return err
	}
	n, err := storeAccount(ctx, a.managers, h)
	if err != nil {
		return err
	}
	a.reportMember(n, outcome)
	return nil
}

// reportMember prints a host's result. It warns of a shared hostname, which is common among servers from one image.
func (a *adder) reportMember(n *clusterpb.Node, outcome string) {
	a.terminal.Lock()
	defer a.terminal.Unlock()
	name := lifecycle.NodeName(n)
	fmt.Fprintln(a.env.Out, command.Printable(fmt.Sprintf("%s %s a %s: %s", name, outcome, roleName(a.add.Role), n.GetId())))
	if slices.ContainsFunc(a.members, func(m *clusterpb.Node) bool { return lifecycle.NodeName(m) == name && m.GetId() != n.GetId() }) {
		a.env.Warn(fmt.Sprintf("several nodes are named %q: refer to them by ID, or change a hostname and restart that daemon", name))
	}
	a.members = append(a.members, n)
}

func roleName(r clusterpb.NodeRole) string {
	return strings.ToLower(strings.TrimPrefix(r.String(), "NODE_ROLE_"))
}
