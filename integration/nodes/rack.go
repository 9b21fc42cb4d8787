package nodes

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/needs"
)

// Config describes a rack. A zero field selects its default.
type Config struct {
	// Nodes is the number of nodes, 1 to 100; default 3.
	Nodes int
	// Spare is the number of additional hosts. Nodes plus Spare must not exceed 100.
	Spare int
	// Clients is the number of hosts outside the cluster, 1 to 99; default 1.
	Clients int
	// Number names the rack and is the third octet of its addresses. The default is the first free
	// number, starting at 1. 0 and 251 to 255 are never chosen by default, so a kept rack may use
	// them. To select 0, also set Keep.
	Number int
	// Dir is the parent of the nodes' directories; by default a new temporary directory. Keep it
	// below 25 characters, because containerd rejects a socket directory longer than 42.
	Dir string
	// Bin is the directory of muster, containerd, its shim and runc; by default $MUSTER_TEST_BIN, or else the
	// repository's bin.
	Bin string
	// Keep leaves the rack running when the test or program ends; see Attach.
	Keep bool
	// Command returns a node's command line; default `muster daemon` with the node's flags.
	Command func(n *Node) []string
	// Ready returns nil once a started node is up; by default when its daemon
	// accepts connections on its socket.
	Ready func(n *Node) error
	// Flags are added to every daemon's command line.
	Flags []string
	// Disk is the size in bytes of each node's dedicated state disk; spare nodes have none. If 0,
	// nodes share the host's disk.
	Disk int64
	// XFS formats the disks with XFS, which has reflinks, instead of ext4. Disk must then be at least 300 MiB.
	XFS bool
	// Crun makes the nodes run containers with crun. It excludes Disk. On a host with hybrid cgroups, the nodes and the
	// test then share only the mounts that exist when the first node starts.
	Crun bool
	// Public makes the switch stand in for the internet, with addresses in 203.0.113.0/24 and 2001:db8::/64.
	Public bool
	// Sites puts nodes behind routers. The key is the node's number, 1 to 25.
	Sites map[int]Site
}

// Rack is a switch with nodes and clients.
type Rack struct {
	// Nodes and Clients are numbered from 1 in names and addresses, so Nodes[0] is node1.
	Nodes   []*Node
	Clients []*Client
	// Spare hosts are connected like nodes and numbered after them, but are not started with them.
	Spare []*Node
	// Dir holds a directory for each node.
	Dir string

	t      T
	config Config
	claim  *claim
	wire   *wire
	// crun is the path of crun, or "".
	crun string
	// mountNamespace returns the path of the daemons' mount namespace. It is nil if they use the test's.
	mountNamespace func() (string, error)
}

// New builds a rack of n nodes that are connected but not started, and tears it down when the test
// ends. It requires root, ip, nsenter and nft; see [needs.Missing].
func New(t T, n int) *Rack {
	t.Helper()
	return Build(t, Config{Nodes: n})
}

// Build is like New with a full configuration.
func Build(t T, config Config) *Rack {
	t.Helper()
	if reason := missingPrerequisite(); reason != "" {
		if test, ok := t.(testing.TB); ok {
			needs.Missing(test, "cannot build a rack on this host: %s", reason)
		}
		t.Fatalf("cannot build a rack on this host: %s", reason)
	}
	if test, ok := t.(testing.TB); ok && config.XFS {
		needs.Programs(test, "mkfs.xfs")
	}
	r, err := build(t, config)
	if err != nil {
		t.Fatalf("build rack: %v", err)
	}
	return r
}

// Attach takes over the rack with the configured number, which an earlier process left running. It
// returns ErrNotExist when there is none.
func Attach(t T, config Config) (*Rack, error) {
	claim, err := claimNumber(config.Number)
	if err != nil {
		return nil, err
	}
	if claim.dir() == "" {
		return nil, errors.Join(fmt.Errorf("rack %d: %w", config.Number, os.ErrNotExist), claim.end())
	}
	config.Dir, config.Keep = claim.dir(), true
	r := newRack(t, config, claim)
	r.find()
	return r, nil
}

func build(t T, config Config) (*Rack, error) {
	claim, err := claimFor(config)
	if err != nil {
		return nil, err
	}
	// First clean up any rack with this number that a dead process left behind.
	if old := claim.dir(); old != "" {
		remains := newRack(t, Config{Dir: old}, claim)
		remains.find()
		if err := remains.clear(); err != nil {
			return nil, fmt.Errorf("clean up after an earlier rack: %w", err)
		}
	}
	if config.Dir == "" {
		if config.Dir, err = os.MkdirTemp("", fmt.Sprintf("mn%d-", claim.number)); err != nil {
			return nil, err
		}
	}
	r := newRack(t, config, claim)
	if config.Keep {
		err = claim.keep()
	} else {
		t.Cleanup(r.end)
	}
	if err := errors.Join(err, claim.setDir(config.Dir)); err != nil {
		return nil, err
	}
	r.fill(r.config.Nodes, r.config.Clients)
	for i := range config.Spare {
		r.Spare = append(r.Spare, r.newNode(len(r.Nodes)+i+1))
	}
	if config.Crun {
		if err := r.useCrun(); err != nil {
			return nil, err
		}
	}
	return r, r.assemble()
}

func claimFor(config Config) (*claim, error) {
	if config.Number == 0 && !config.Keep {
		return claimAny()
	}
	return claimNumber(config.Number)
}

func newRack(t T, config Config, c *claim) *Rack {
	if config.Bin == "" {
		config.Bin = cmp.Or(os.Getenv("MUSTER_TEST_BIN"), filepath.Join(checkout.Dir(), "bin"))
	}
	if config.Command == nil {
		config.Command = DaemonCommand
	}
	if config.Ready == nil {
		config.Ready = (*Node).checkListening
	}
	if config.Nodes == 0 {
		config.Nodes = 3
	}
	if config.Clients == 0 {
		config.Clients = 1
	}
	wire := &wire{Namespace{Name: fmt.Sprintf("mn%d-sw", c.number)}}
	return &Rack{Dir: config.Dir, t: t, config: config, claim: c, wire: wire}
}

// fill creates the Node and Client values, without any kernel state.
func (r *Rack) fill(nodes, clients int) {
	for i := 1; i <= nodes; i++ {
		n := r.newNode(i)
		n.Disk.size, n.Disk.xfs = r.config.Disk, r.config.XFS
		r.Nodes = append(r.Nodes, n)
	}
	for i := 1; i <= clients; i++ {
		name := fmt.Sprintf("c%d", i)
		r.Clients = append(r.Clients, &Client{
			Namespace: r.namespace(name),
			Addr:      r.addr(clientHost + i), Addr6: r.addr6(clientHost + i),
			port: port{r.wire, name},
		})
	}
}

// find populates the rack from the hosts that already exist.
func (r *Rack) find() {
	count := func(kind string) int {
		n := 0
		for r.hostExists(fmt.Sprintf("%s%d", kind, n+1)) {
			n++
		}
		return n
	}
	r.fill(count("n"), count("c"))
}

// hostExists reports whether a host of that name exists, even if it is powered off.
func (r *Rack) hostExists(name string) bool {
	ns := r.namespace(name)
	_, err := os.Stat(filepath.Join(r.Dir, name))
	return err == nil || ns.exists()
}

// assemble creates the switch and the hosts connected to it.
func (r *Rack) assemble() error {
	if err := r.wire.build(); err != nil {
		return err
	}
	for _, n := range r.hosts() {
		if err := n.boot(); err != nil {
			return err
		}
	}
	for _, c := range r.Clients {
		if err := r.connect(c.port, c.Namespace, c.Addr, c.Addr6); err != nil {
			return err
		}
	}
	return nil
}

// hosts returns the nodes and the spare hosts.
func (r *Rack) hosts() []*Node { return slices.Concat(r.Nodes, r.Spare) }

// Start starts all nodes concurrently and waits until they are up.
func (r *Rack) Start() {
	r.t.Helper()
	errs := make([]error, len(r.Nodes))
	var wg sync.WaitGroup
	for i, n := range r.Nodes {
		wg.Go(func() { errs[i] = n.start() })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		r.t.Fatalf("start: %v", err)
	}
}

// Eventually is [Eventually] for the rack's test.
func (r *Rack) Eventually(desc string, timeout time.Duration, f func() error) {
	r.t.Helper()
	Eventually(r.t, desc, timeout, f)
}

// Close tears the rack down completely.
func (r *Rack) Close() error { return errors.Join(r.clear(), r.claim.end()) }

// end cleans up the rack when its test ends.
func (r *Rack) end() {
	if r.t.Failed() {
		for _, n := range r.Nodes {
			r.t.Logf("--- log tail of %s ---\n%s", n.Name, n.LogTail(200))
		}
	}
	if err := r.Close(); err != nil {
		r.t.Errorf("tear down the rack: %v", err)
	}
}

// clear tears down everything except the claim on the number.
func (r *Rack) clear() error {
	var errs []error
	for _, n := range r.hosts() {
		errs = append(errs, n.destroy())
	}
	for _, c := range r.Clients {
		errs = append(errs, c.destroy())
	}
	// Also search the cgroup, because a node's containers may outlive the node's directory and namespace.
	contained := func() ([]Process, error) { return processesOf(Namespace{Name: "none"}, r.cgroup()) }
	errs = append(errs, r.wire.destroy(), killAll("what is in cgroup "+r.cgroup(), contained), removeCgroups(r.cgroup()), os.RemoveAll(r.Dir))
	return errors.Join(errs...)
}

// destroy kills the processes in the namespace and deletes it.
func (n *Namespace) destroy() error {
	if !n.exists() {
		return nil
	}
	err := killAll("the processes in "+n.Name, func() ([]Process, error) { return processesOf(*n, "/none") })
	_, del := output(exec.Command("ip", "netns", "del", n.Name))
	return errors.Join(err, del)
}

// clientHost is the offset of the clients' addresses: the addresses of client i end in clientHost + i.
const clientHost = 100

func (r *Rack) addr(host int) netip.Addr {
	if r.config.Public {
		return netip.AddrFrom4([4]byte{203, 0, 113, byte(host)})
	}
	return netip.AddrFrom4([4]byte{10, 77, byte(r.claim.number), byte(host)})
}

func (r *Rack) addr6(host int) netip.Addr {
	if r.config.Public {
		return netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, 15: byte(host)})
	}
	return netip.AddrFrom16([16]byte{0: 0xfd, 1: 0x77, 7: byte(r.claim.number), 15: byte(host)})
}

// prefix returns addr with the prefix length of the rack's network.
func prefix(addr netip.Addr) netip.Prefix {
	if addr.Is4() {
		return netip.PrefixFrom(addr, 24)
	}
	return netip.PrefixFrom(addr, 64)
}

func (r *Rack) namespace(name string) Namespace {
	return Namespace{Name: fmt.Sprintf("mn%d-%s", r.claim.number, name)}
}

// cgroup is the parent of the nodes' cgroups.
func (r *Rack) cgroup() string { return fmt.Sprintf("/mn%d", r.claim.number) }

// missingPrerequisite returns the reason why this host cannot run a rack, or "" if it can.
func missingPrerequisite() string {
	if os.Getuid() != 0 {
		return "it needs root"
	}
	var missing []string
	for _, tool := range []string{"ip", "nsenter", "nft"} {
		if _, err := exec.LookPath(tool); err != nil {
			missing = append(missing, tool)
		}
	}
	if len(missing) > 0 {
		return "missing: " + strings.Join(missing, ", ") + "; run 'make setup'"
	}
	return ""
}
