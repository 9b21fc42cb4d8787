package gossip

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/memberlist"

	"github.com/muster/muster/internal/wait"
)

// DefaultPort is the TCP and UDP port of gossip.
const DefaultPort = 7946

// deadNodeReclaimTime is the time after which a dead node may rejoin with a different address.
const deadNodeReclaimTime = 30 * time.Second

// leaveTimeout limits how long a stopping node waits for its leave message to reach a peer.
const leaveTimeout = 2 * time.Second

// gossipInterval is how often pending news is sent. memberlist's ticker also runs without news, so it shares the period
// and the phase of the daemon's other frequent timers.
const gossipInterval = wait.Tick

// Config configures gossip.
type Config struct {
	// ID is the node ID, which identifies this node to its peers.
	ID string
	// BindAddr is the address to listen on; all addresses if empty.
	BindAddr string
	// BindPort is the TCP and UDP port; DefaultPort if zero.
	BindPort int
	// Advertise is the address at which peers reach this node; a host address if empty.
	Advertise string
	// Keys are the keys accepted for decryption, 16, 24 or 32 bytes each. The first encrypts outgoing
	// messages. At least one is required.
	Keys [][]byte
	// Label is the cluster's id.
	Label string
	// Meta is sent to the other nodes, at most MaxMeta bytes.
	Meta []byte
	// Seeds returns the addresses, HOST or HOST:PORT, of nodes known from outside gossip. It is
	// called periodically, so that nodes can rejoin after a complete loss of contact.
	Seeds func() []string
	// Rejoin is the interval for contacting seeds that do not appear alive; 30 s if zero. A node
	// without live peers retries every second.
	Rejoin time.Duration
	// Transport replaces the network, for tests; nil for UDP and TCP.
	Transport memberlist.Transport
	// Log receives debug messages; slog.Default() if nil.
	Log *slog.Logger
}

// Gossip is one node's membership in the gossip cluster.
type Gossip struct {
	cfg  Config
	view *view

	mu   sync.Mutex // guards the order of changes to keys
	keys *memberlist.Keyring

	running atomic.Pointer[instance] // nil unless Run has started to listen
}

// New validates the configuration. It returns ErrInvalidArgument if there is no key, a key has the
// wrong size, or the metadata is too large. Unencrypted gossip is not supported.
func New(cfg Config) (*Gossip, error) {
	if cfg.ID == "" {
		return nil, fmt.Errorf("gossip: no node id: %w", errdefs.ErrInvalidArgument)
	}
	if len(cfg.Meta) > MaxMeta {
		return nil, fmt.Errorf("gossip: %d bytes of metadata, the maximum is %d: %w", len(cfg.Meta), MaxMeta, errdefs.ErrInvalidArgument)
	}
	if err := validateKeys(cfg.Keys); err != nil {
		return nil, err
	}
	keys, err := memberlist.NewKeyring(cfg.Keys, cfg.Keys[0])
	if err != nil {
		return nil, fmt.Errorf("gossip: keys: %w", err)
	}
	if cfg.BindPort == 0 {
		cfg.BindPort = DefaultPort
	}
	if cfg.BindAddr == "" {
		cfg.BindAddr = "0.0.0.0"
	}
	if cfg.Rejoin == 0 {
		cfg.Rejoin = 30 * time.Second
	}
	if cfg.Seeds == nil {
		cfg.Seeds = func() []string { return nil }
	}
	if cfg.Log == nil {
		cfg.Log = slog.Default()
	}
	return &Gossip{cfg: cfg, keys: keys, view: newView()}, nil
}

// Run participates in gossip until ctx is done, then announces a graceful leave.
func (g *Gossip) Run(ctx context.Context) error {
	self := &delegate{meta: g.cfg.Meta}
	config := g.config(self)
	list, err := g.create(ctx, config)
	if err != nil {
		return fmt.Errorf("listen for gossip on %s: %w", net.JoinHostPort(g.cfg.BindAddr, strconv.Itoa(g.cfg.BindPort)), err)
	}
	g.running.Store(&instance{list, config.Transport})
	g.rejoin(ctx, list)
	g.running.Store(nil)
	self.leaving.Store(true)
	if err := errors.Join(list.UpdateNode(leaveTimeout), list.Leave(leaveTimeout)); err != nil {
		g.cfg.Log.DebugContext(ctx, "cannot announce leaving the gossip cluster", "err", err)
	}
	if err := list.Shutdown(); err != nil {
		return fmt.Errorf("stop gossip: %w", err)
	}
	return nil
}

// create starts listening on a transport that limits unauthenticated clients.
func (g *Gossip) create(ctx context.Context, c *memberlist.Config) (*memberlist.Memberlist, error) {
	inner := c.Transport
	if inner == nil {
		var err error
		inner, err = memberlist.NewNetTransport(&memberlist.NetTransportConfig{BindAddrs: []string{c.BindAddr}, BindPort: c.BindPort, Logger: c.Logger})
		if err != nil {
			return nil, err //nolint:wrapcheck // Run adds the context
		}
	}
	c.Transport = limitTransport(inner, func() int { return max(len(g.view.members()), len(g.cfg.Seeds())) })
	wait.Sleep(ctx, wait.UntilTick(gossipInterval)) // Create starts the tickers
	list, err := memberlist.Create(c)
	if err != nil {
		return nil, errors.Join(err, c.Transport.Shutdown())
	}
	return list, nil
}

// rejoin periodically contacts the seeds that are not alive, until ctx is done. Gossip alone does
// not reconnect nodes that consider each other dead.
func (g *Gossip) rejoin(ctx context.Context, list *memberlist.Memberlist) {
	for {
		g.contactSeeds(ctx, list)
		again := g.cfg.Rejoin
		if g.view.isOnlyMember() {
			again = min(again, wait.UntilTick(time.Second))
		}
		if !wait.Sleep(ctx, again) {
			return
		}
	}
}

// contactSeeds contacts the absent seeds in random order, a few at a time. Each contact transfers the complete member
// list, so the first few contacts usually make the others unnecessary.
func (g *Gossip) contactSeeds(ctx context.Context, list *memberlist.Memberlist) {
	const batch = 4
	absent := g.seedsToContact()
	rand.Shuffle(len(absent), func(i, j int) { absent[i], absent[j] = absent[j], absent[i] })
	for len(absent) > 0 && ctx.Err() == nil {
		next := absent[:min(batch, len(absent))]
		if n, err := list.Join(next); err != nil {
			g.cfg.Log.DebugContext(ctx, "some nodes did not respond to gossip", "answered", n, "err", err)
		}
		alive := g.view.addresses()
		absent = slices.DeleteFunc(absent[len(next):], func(addr string) bool { return alive[addr] })
	}
}

// seedsToContact returns the seed addresses that have no live member.
func (g *Gossip) seedsToContact() []string {
	alive := g.view.addresses()
	var absent []string
	for _, s := range g.cfg.Seeds() {
		if addr := g.withPort(s); !alive[addr] {
			absent = append(absent, addr)
		}
	}
	return absent
}

// withPort returns a seed as HOST:PORT.
func (g *Gossip) withPort(seed string) string {
	if _, _, err := net.SplitHostPort(seed); err != nil {
		return net.JoinHostPort(seed, strconv.Itoa(g.cfg.BindPort))
	}
	return seed
}

func (g *Gossip) config(self *delegate) *memberlist.Config {
	c := memberlist.DefaultLANConfig()
	c.Name = g.cfg.ID
	c.BindAddr, c.BindPort = g.cfg.BindAddr, g.cfg.BindPort
	c.AdvertiseAddr, c.AdvertisePort = g.cfg.Advertise, g.cfg.BindPort
	c.Transport = g.cfg.Transport
	c.Label = g.cfg.Label
	c.Keyring = g.keys
	c.GossipVerifyIncoming, c.GossipVerifyOutgoing = true, true
	c.GossipInterval = gossipInterval
	c.DeadNodeReclaimTime = deadNodeReclaimTime
	// Disable compression, which allocates 64 KiB for each packet. Compressed packets are still accepted.
	c.EnableCompression = false
	c.Delegate = self
	c.Events, c.Ping = g.view, g.view
	c.Logger = log.New(&logWriter{log: g.cfg.Log, suspect: g.view.suspect}, "", 0) //nolint:forbidigo // memberlist does not accept a slog.Logger
	return c
}

// SetKeys replaces the keys; the first is used for encryption from now on. To rotate without interruption, set these
// lists on all nodes in turn: [old, new], [new, old], [new]. SetKeys returns ErrInvalidArgument if there is no key or a
// key has the wrong size.
func (g *Gossip) SetKeys(keys [][]byte) error {
	if err := validateKeys(keys); err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, k := range keys {
		if err := g.keys.AddKey(k); err != nil {
			return fmt.Errorf("gossip: add key: %w", err)
		}
	}
	if err := g.keys.UseKey(keys[0]); err != nil {
		return fmt.Errorf("gossip: use key: %w", err)
	}
	for _, old := range slices.Clone(g.keys.GetKeys()) {
		if slices.ContainsFunc(keys, func(k []byte) bool { return slices.Equal(k, old) }) {
			continue
		}
		if err := g.keys.RemoveKey(old); err != nil {
			return fmt.Errorf("gossip: remove key: %w", err)
		}
	}
	return nil
}

func validateKeys(keys [][]byte) error {
	if len(keys) == 0 {
		return fmt.Errorf("gossip: no key: %w", errdefs.ErrInvalidArgument)
	}
	for _, k := range keys {
		if err := memberlist.ValidateKey(k); err != nil {
			return fmt.Errorf("gossip: a key has %d bytes, but must have 16, 24 or 32: %w", len(k), errdefs.ErrInvalidArgument)
		}
	}
	return nil
}

// View returns this node's view of every known node, including itself.
func (g *Gossip) View() map[string]Member { return g.view.members() }

// Changed returns a channel that holds one token if the view has changed since the last receive.
func (g *Gossip) Changed() <-chan struct{} { return g.view.changed }
