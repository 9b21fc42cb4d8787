package provision

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/sshcontext"
	"github.com/muster/muster/client/contexts"
	"github.com/muster/muster/client/endpoint"
	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/sshconn"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/spec"
)

var severalAddresses = lazyregexp.New(`this host has several addresses \(\[(.*?)\]\)`)

// Init describes a new cluster on a remote host.
type Init struct {
	Options
	Target sshconn.Target
	// Context is the name of the context to create. If it is empty, Run sets it to the host's name.
	Context string
	Request *nodepb.InitClusterRequest
	// Created is called with a connection to the manager as soon as the cluster exists.
	Created func(context.Context, *command.Env) error
	// Restore, if set, restores a cluster instead of creating one, and returns the node's ID.
	Restore func(ctx context.Context, daemon grpc.ClientConnInterface, advertiseAddr string) (string, error)
}

// initializer is one run of an Init.
type initializer struct {
	*provisioner
	init Init
	// resumable is true if the context already refers to the host.
	resumable bool
}

// Run installs muster, creates the cluster, and selects a context for it.
func (in *Init) Run(ctx context.Context, env *command.Env) error {
	in.Context = cmp.Or(in.Context, strings.Trim(strings.ReplaceAll(in.Target.Host, ":", "-"), "-_"))
	resumable, err := contextRefersTo(env.Contexts(), in.Context, in.Target)
	if err != nil {
		return err
	}
	p, err := newProvisioner(ctx, env, in.Options)
	if err != nil {
		return err
	}
	h, i := &host{target: in.Target}, initializer{p, *in, resumable}
	defer p.close(h)
	p.each(ctx, []*host{h}, p.logIn, i.check, i.openFirewall, p.provideRunc, p.upload, p.install, p.start, checkDaemon)
	if in.Restore != nil {
		p.each(ctx, []*host{h}, i.restore, i.storeContext, i.finish)
	} else { // after a lost response, the context identifies the cluster as this command's own
		p.each(ctx, []*host{h}, i.storeContext, i.create, i.finish, p.testDataPath)
	}
	if h.err != nil {
		return failures(ctx, h)
	}
	fmt.Fprintf(env.Out, "The current context is now %q. To add nodes, run \"muster node add USER@HOST...\".\n", in.Context)
	if source := env.Override(); source != "" {
		env.Warn(source + " overrides the current context")
	}
	return nil
}

// contextRefersTo reports whether a context exists. It fails if that context is for another host.
func contextRefersTo(store contexts.Store, name string, t sshconn.Target) (bool, error) {
	if err := contexts.CheckName(name); err != nil {
		return false, fmt.Errorf("--context-name: %w", err)
	}
	c, err := store.Get(name)
	if errdefs.IsNotFound(err) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if stored, _ := sshconn.Parse(c.Hosts[0].Addr); c.Hosts[0].Scheme != endpoint.SSH || stored.Host != t.Host || stored.Port != t.Port {
		return false, fmt.Errorf("context %q already refers to %s: choose another name with --context-name", name, c.Hosts[0])
	}
	return true, nil
}

func (i initializer) check(ctx context.Context, h *host) error {
	f := h.facts
	if err := f.checkPlatform(); err != nil {
		return err
	}
	switch {
	case f.role == "manager" && i.resumable:
		return nil
	case f.role == "manager":
		h.target.Sudo = f.sudo
		return fmt.Errorf(`the host is already a manager of cluster %s: to use that cluster, run "muster context create NAME --endpoint 'ssh://%s'"`, f.clusterID, h.target)
	}
	if err := f.checkMembership(""); err != nil || i.From == "" && f.version != "" {
		return err
	}
	if i.release == nil {
		return i.planInstall(ctx, h, i.env.Version)
	}
	return i.planInstall(ctx, h, i.release.Version)
}

func (i initializer) openFirewall(ctx context.Context, h *host) error {
	if !i.mayOpenFirewalls(ctx, []*host{h}) {
		return nil
	}
	r := i.init.Request
	own := ports{portOf(r.GetListenAddr(), spec.DefaultControlPort), spec.DefaultGossipPort, cmp.Or(r.GetDataPathPort(), spec.DefaultDataPathPort)}
	return i.configureFirewall(ctx, h, h.facts.firewall.allowDevices(own))
}

func (i initializer) restore(ctx context.Context, h *host) (err error) {
	h.nodeID, err = i.init.Restore(ctx, h.daemon, i.init.Request.GetAdvertiseAddr())
	if i.init.Request.GetAdvertiseAddr() == "" && offersAddress(err, h.facts.login) {
		h.nodeID, err = i.init.Restore(ctx, h.daemon, h.facts.login)
	}
	return err
}

func (i initializer) storeContext(_ context.Context, h *host) error {
	t := h.target
	t.Sudo = h.facts.sudo
	store := i.env.Contexts()
	c, _ := store.Get(i.init.Context) // keep the description of an existing context
	others := c.Hosts[min(1, len(c.Hosts)):]
	if c.Cluster != "" && c.Cluster != h.facts.clusterID {
		if len(others) > 0 {
			i.env.Warn(fmt.Sprintf("context %s no longer lists the managers of its previous cluster: %s", c.Name, others))
		}
		c.Cluster, others = "", nil
	}
	c.Name, c.Hosts = i.init.Context, append([]endpoint.Endpoint{{Scheme: endpoint.SSH, Addr: t.String()}}, others...)
	return store.Put(c)
}

func (i initializer) create(ctx context.Context, h *host) error {
	r, err := h.local().InitCluster(ctx, i.init.Request)
	if i.init.Request.GetAdvertiseAddr() == "" && offersAddress(err, h.facts.login) {
		i.printf(h, "the host has several addresses: advertising %s, which received this login", h.facts.login)
		i.init.Request.AdvertiseAddr = h.facts.login
		r, err = h.local().InitCluster(ctx, i.init.Request)
	}
	switch {
	case err == nil:
		h.nodeID = r.GetNodeId()
		i.warn(h, r.GetWarnings())
		fmt.Fprintf(i.env.Out, "Created a cluster with node %s as its first manager.\n", h.nodeID)
		return nil
	case i.resumable && isStillMember(ctx, h, err, ""):
		fmt.Fprintf(i.env.Out, "The cluster already exists, with node %s as a manager. Its settings are unchanged.\n", h.nodeID)
		if i.init.Request.GetAdvertiseAddr() != "" {
			i.env.Warn(`--advertise-addr has no effect on an existing cluster: change a node's address with "muster swarm move"`)
		}
		return nil
	case !i.resumable && !h.shell.lost.Load() && ctx.Err() == nil:
		_ = i.env.Contexts().Remove(i.init.Context) // the daemon's error matters more
	}
	return err
}

// offersAddress reports whether a daemon could not choose an address to advertise, and has addr among its candidates.
// The daemon may be of an earlier release, so only the error's text has that list.
func offersAddress(rejection error, addr string) bool {
	m := severalAddresses().FindStringSubmatch(fmt.Sprint(rejection))
	return m != nil && slices.Contains(strings.Fields(m[1]), addr)
}

// isStillMember reports whether a daemon rejected an init or a join because an earlier one has succeeded. The daemon
// finishes or undoes an earlier attempt before it responds, so its status is final. An empty clusterID matches any cluster.
func isStillMember(ctx context.Context, h *host, rejection error, clusterID string) bool {
	if !errdefs.IsFailedPrecondition(rejection) || h.facts.nodeID == "" {
		return false
	}
	status, _ := h.local().GetStatus(ctx, &nodepb.GetStatusRequest{}) // on error, the caller reports the rejection
	h.nodeID = status.GetNodeId()
	return h.nodeID != "" && slices.Contains([]string{"", status.GetClusterId()}, clusterID)
}

func (i initializer) finish(ctx context.Context, h *host) error {
	remote := *i.env
	remote.Control = func() (grpc.ClientConnInterface, error) { return h.daemon, nil }
	if err := i.init.Created(ctx, &remote); err != nil {
		return err
	}
	if err := i.env.Contexts().Use(i.init.Context); err != nil {
		return err
	}
	if _, err := storeAccount(ctx, h.daemon, h); err != nil {
		return err
	}
	c, err := i.env.Contexts().Get(i.init.Context)
	if err != nil {
		return err
	}
	return sshcontext.Refresh(ctx, h.daemon, i.env.Contexts(), &c)
}
