package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/daemon/address"
	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/cidr"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/role"
)

const (
	// tunnelRounds is the number of unanswered tunnel tests, of 2 to 4 s each, after which a join fails. The managers
	// may be slow to add the node to their data plane, and WireGuard repeats a handshake only every 5 s.
	tunnelRounds = 6
	// tunnelPoll is the interval at which a join checks whether the node's tunnel exists.
	tunnelPoll = 10 * time.Millisecond
)

// resolveToward resolves the address flags. Their default is the address that reaches remote, HOST[:PORT].
func (j *joiner) resolveToward(ctx context.Context, remote string) error {
	h, err := j.host.Toward(ctx, remote)
	if err != nil {
		return err
	}
	s, err := h.Resolve(j.request.GetAdvertiseAddr(), j.request.GetListenAddr(), j.request.GetDataPathAddr())
	if err != nil {
		return err
	}
	j.host, j.settings = h, s
	return s.CheckShared()
}

// checkPorts checks that the node's ports are free. It includes the cluster's tunnel port once that is known.
func (j *joiner) checkPorts() (err error) {
	cfg, path := &j.node.cfg, j.cluster.GetDataPath()
	j.warnings, err = j.host.CheckPorts(cfg.Network.Listen, j.settings, address.Ports{Gossip: cfg.GossipPort, DataPath: path.GetPort(), Encrypted: path.GetEncrypted()})
	return err
}

// checkHost checks the host against the cluster's address family, subnets and ports.
func (j *joiner) checkHost(ctx context.Context) error {
	leader := j.leaderAddr()
	if leader.IsValid() && leader.Is4() != j.settings.DataPath.Is4() {
		// The manager may have been contacted in the other address family.
		err := j.resolveToward(ctx, leader.String())
		if err != nil || leader.Is4() != j.settings.DataPath.Is4() {
			return fmt.Errorf("this node's address %s and the leader's address %s are not in the same address family, and tunnels cannot mix IPv4 and IPv6: "+
				"specify an address of the leader's family with --advertise-addr or --data-path-addr: %w", j.settings.DataPath, leader, errdefs.ErrFailedPrecondition)
		}
	}
	return errors.Join(j.host.MustBeApart(j.cluster.GetSubnets()), j.checkPorts())
}

// leaderAddr returns the leader's tunnel address. It is invalid if the leader is too old to report it.
func (j *joiner) leaderAddr() netip.Addr {
	a, _ := netip.ParseAddr(j.cluster.GetDataPath().GetLeaderAddr())
	return a
}

// publicAddr returns the address from which the manager received the join request, and whether that is a NAT's address.
func (j *joiner) publicAddr() (netip.Addr, bool) {
	a, _ := netip.ParseAddr(j.cluster.GetCallerAddr())
	return a, j.host.IsTranslated(a) && a.Is4() == j.settings.DataPath.Is4()
}

// controlAddrs returns the addresses that the node could advertise, best first. Unless the user has chosen an address,
// they include the public address of a node behind NAT.
func (j *joiner) controlAddrs() []string {
	own := j.settings.Advertise
	public, ok := j.publicAddr()
	if !ok || j.request.GetAdvertiseAddr() != "" || public == own.Addr() {
		return []string{own.String()}
	}
	translated := netip.AddrPortFrom(public, own.Port())
	if cidr.IsPublic(j.leaderAddr()) {
		// The leader may reach the private address too, but its tunnel receives this node's packets from the public one.
		return []string{translated.String(), own.String()}
	}
	return []string{own.String(), translated.String()}
}

// checkControlPath tests that the leader reaches the node's control port, and selects the address to advertise.
func (j *joiner) checkControlPath(ctx context.Context) error {
	if j.cluster.GetDataPath() == nil { // the leader is too old for the test
		return nil
	}
	addrs := j.controlAddrs()
	listener, err := j.node.cfg.Network.Listen(j.settings.Listen.String())
	if err != nil {
		return j.settings.ExplainListen(err)
	}
	ctx, cancel := context.WithTimeout(ctx, joinStepTimeout)
	defer cancel()
	reached, err := j.connector().DialBack(ctx, j.from.manager, listener, addrs)
	switch {
	case reached != "" && reached != j.settings.Advertise.String():
		j.warnings = append(j.warnings, "this node is behind NAT and advertises its public address, "+reached)
		j.settings, err = j.host.Resolve(reached, j.request.GetListenAddr(), j.request.GetDataPathAddr())
		return err
	case !errdefs.IsFailedPrecondition(err):
		return err
	}
	problem := fmt.Sprintf("the leader cannot reach the new %s at %s (%v)", mtls.RoleName(j.credentials.Identity.Role), strings.Join(addrs, " or "), err)
	switch {
	case j.cluster.GetDataPath().GetEncrypted() && j.credentials.Identity.Role == role.Worker && j.settings.ListenHost() == "":
		j.settings = j.settings.WithoutInbound()
		j.warnings = append(j.warnings, problem+": other nodes reach it only through the encrypted tunnel, and it cannot become a manager")
	case j.request.GetSkipPathCheck():
		j.warnings = append(j.warnings, problem)
	default:
		var commands []string
		for _, p := range j.inboundPorts() {
			commands = append(commands, ingress.OpenPort(j.leaderAddr(), port.ProtocolName(p.Protocol), uint16(p.Number))...)
		}
		remedy := fmt.Sprintf("check --advertise-addr, and open the ports %v to the other nodes in the firewall", j.inboundPorts())
		return pathError(problem+": "+cmp.Or(j.natRemedy(), remedy), commands)
	}
	return nil
}

// inboundPorts returns the ports that other nodes connect to.
func (j *joiner) inboundPorts() []port.Key {
	gossip := uint32(j.node.cfg.GossipPort)
	ports := []port.Key{port.TCP(uint32(j.settings.Advertise.Port())), port.TCP(gossip), port.UDP(gossip), port.UDP(port.Wireguard)}
	if path := j.cluster.GetDataPath(); !path.GetEncrypted() {
		ports = append(ports, port.UDP(path.GetPort()))
	}
	return ports
}

// natRemedy returns the remedy for an unreachable node behind NAT, or "" if there is no NAT.
func (j *joiner) natRemedy() string {
	public, ok := j.publicAddr()
	if !ok || j.settings.NoInbound {
		return ""
	}
	return fmt.Sprintf("this host is behind NAT: open and forward the ports %v at its public address and join with --advertise-addr %s, "+
		`or join as a worker in a cluster created with "swarm init --encrypt-data-path", which needs no inbound port`, j.inboundPorts(), public)
}

// checkDataPath tests that a packet travels through the tunnel to a manager and back. One manager is enough, because
// other nodes may be down.
func (j *joiner) checkDataPath(ctx context.Context) error {
	test := j.member.machine.Tunnels
	if test == nil || j.request.GetSkipPathCheck() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, joinStepTimeout)
	defer cancel()
	j.member.awaitRouting(ctx) // a packet that is sent too early costs a retransmission timeout
	for rounds := 0; ; {
		found, err := test(ctx, j.managerIDs())
		if err == nil && len(found) == 0 {
			return nil
		}
		if err == nil {
			rounds++
		}
		if rounds == tunnelRounds || !wait.Sleep(ctx, tunnelPoll) {
			return j.tunnelError(found, err)
		}
	}
}

// managerIDs returns the IDs of the other managers, or of all other nodes if the leader is too old to report roles.
func (j *joiner) managerIDs() (ids []string) {
	settings, _ := j.member.gossip.last()
	for _, p := range j.member.worker.Peers() {
		if len(settings.GetManagerIds()) == 0 || slices.Contains(settings.GetManagerIds(), p.GetId()) {
			ids = append(ids, p.GetId())
		}
	}
	return ids
}

// tunnelError explains the last result of a failed tunnel test.
func (j *joiner) tunnelError(found []ingress.Finding, err error) error {
	causes, _ := j.member.machine.Troubles.Now()
	if err != nil {
		causes = append(causes, err.Error())
	}
	var commands []string
	for _, f := range found {
		causes = append(causes, f.Text)
		commands = append(commands, f.Commands...)
	}
	if remedy := j.natRemedy(); remedy != "" {
		causes = append(causes, remedy)
	}
	return pathError("no traffic passes between this node and the managers: "+strings.Join(causes, "; "), commands)
}

// pathError returns the error for a failed path test. commands open this host's firewall. They come last, so that the
// user can copy the rest of the line.
func pathError(text string, commands []string) error {
	text += `; to join anyway, use "muster swarm join --skip-path-check"`
	if len(commands) > 0 {
		text += "; to open this host's firewall, run: " + joinCommands(commands)
	}
	return errdefs.ErrFailedPrecondition.WithMessage(text)
}

// joinCommands joins shell command lines into one, without duplicates. It moves a comment to the end, because the
// shell ignores everything after it.
func joinCommands(commands []string) string {
	const commentStart = "  # "
	var distinct []string
	remark := ""
	for _, line := range commands {
		command, comment, hasComment := strings.Cut(line, commentStart)
		if hasComment {
			remark = commentStart + comment
		}
		if !slices.Contains(distinct, command) {
			distinct = append(distinct, command)
		}
	}
	return strings.Join(distinct, " && ") + remark
}
