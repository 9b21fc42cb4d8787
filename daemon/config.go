package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/daemon/auditlog"
	"github.com/muster/muster/daemon/internal/builder"
	"github.com/muster/muster/daemon/metrics"
	"github.com/muster/muster/daemon/program"
	"github.com/muster/muster/internal/host/cgroup"
	"github.com/muster/muster/internal/lazyregexp"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/resource"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/standalone"
	"github.com/muster/muster/worker/devices"
)

// Config is the daemon's configuration. Every field is a flag. An unset flag is taken from the
// environment (MUSTER_STATE_DIR for --state-dir), then from the configuration file (state-dir: …),
// then from the default.
type Config struct {
	// StateDir holds the state that must survive a reboot.
	StateDir string
	// RunDir holds sockets and pipes. Its contents are lost on reboot.
	RunDir string
	// Group is the name or ID of a group whose members may use the client sockets. Empty admits only root.
	Group string
	// Name is the node name. Empty means the host name.
	Name string
	// Containerd is the socket of an external containerd. If empty, the daemon runs its own.
	Containerd string
	// BinDir holds containerd, its shim and runc. If empty, they are searched for in ../lib/muster,
	// next to muster and in PATH.
	BinDir string
	// OCIRuntime is the name or path of an installed crun. "runc" or "" selects the bundled runtime.
	OCIRuntime string
	// CgroupParent is the cgroup that containers are put under: a path, or the name of a systemd slice.
	CgroupParent string
	// HostsDir holds registry settings in containerd's hosts.toml format.
	HostsDir string
	// RegistryStall is how long a pull or a push may transfer no data. 0 selects the default.
	RegistryStall time.Duration
	// PluginDir holds the sockets of secret drivers.
	PluginDir string
	// GossipPort is the membership port, tcp and udp.
	GossipPort uint16
	// RaftMultiplier scales the timeouts between managers. 0 selects the default.
	RaftMultiplier uint
	// Metrics configures the address and authentication of /metrics.
	Metrics metrics.Config
	// Dashboard configures where the web dashboard is served.
	Dashboard DashboardConfig
	// Docker configures where Docker's Engine API is served.
	Docker DockerConfig
	// KubeAddr is the address of the Kubernetes API, [IP]:PORT; empty disables it.
	KubeAddr string
	// LogLevel is debug, info, warn or error; LogFormat is text or json.
	LogLevel, LogFormat string
	// RouteAccessLog enables the HTTP proxy's access log.
	RouteAccessLog bool
	// LogMaxSize is the size in bytes at which a task's log file is rotated;
	// LogMaxFiles is how many are kept.
	LogMaxSize  uint64
	LogMaxFiles uint
	// AuditMaxSize is the maximum size of the audit log on disk, in bytes.
	AuditMaxSize int64
	// BuildCacheSize is the size in bytes above which the least recently used build cache is removed. 0 selects the
	// default.
	BuildCacheSize int64
	// DiskReserve is the number of available bytes below which the disk is nearly full. 0 selects the default.
	DiskReserve int64
	// MemoryReserve is the number of bytes that containers cannot use. 0 selects the default; a negative value, none.
	MemoryReserve int64
	// Labels are NAME=VALUE, matched by engine.labels.NAME constraints.
	Labels []string
	// GenericResources are KIND=AMOUNT, or one KIND=NAME per named resource.
	GenericResources []string
	// CDIDirs hold the CDI specs that describe devices such as GPUs.
	CDIDirs []string
	// AddressPools provide the subnets of bridge networks.
	AddressPools []string
	// MTU applies to the bridge networks that specify none. 0 selects 1500.
	MTU int
}

// DefaultConfigFile is read if it exists and no other file is specified.
const DefaultConfigFile = "/etc/muster/daemon.yaml"

// AddFlags declares the daemon's flags.
func (c *Config) AddFlags(set *pflag.FlagSet) {
	set.StringVar(&c.StateDir, "state-dir", "/var/lib/muster", "directory for persistent state")
	set.StringVar(&c.RunDir, "run-dir", "/run/muster", "directory for sockets and pipes")
	set.StringVarP(&c.Group, "group", "G", "", "`group` whose members may use the muster and Docker sockets, which grants them root access (default only root)")
	set.StringVar(&c.Name, "name", "", "name of this node (default the hostname)")
	set.StringVar(&c.Containerd, "containerd", "", "socket of an external containerd to use instead of the bundled one")
	set.StringVar(&c.BinDir, "bin-dir", "", "directory with containerd, its shim and runc (default ../lib/muster, next to muster, then PATH)")
	set.StringVar(&c.OCIRuntime, "oci-runtime", bundledRuntime, "runtime for new containers: runc, or the name or path of an installed crun")
	set.StringVar(&c.CgroupParent, "cgroup-parent", "", "parent cgroup or systemd slice for all containers (default muster.slice with systemd and cgroup v2, otherwise /muster)")
	set.StringVar(&c.HostsDir, "registry-dir", "/etc/muster/certs.d", "directory with registry settings, REGISTRY/hosts.toml")
	flags.Default(flags.Var(set, "registry-stall-timeout", "", "time without data after which a pull or a push fails", flags.AtLeast(time.Second),
		func(d *durationpb.Duration) { c.RegistryStall = d.AsDuration() }), "5m")
	set.Uint16Var(&c.GossipPort, "gossip-port", 7946, "gossip port, TCP and UDP")
	flags.Default(flags.Var(set, "raft-multiplier", "", "factor for the timeouts between managers, 1 to 10; raise it for slow links, slow disks or large clusters",
		flags.Int(1, 10), func(n int64) { c.RaftMultiplier = uint(n) }), "1")
	set.StringVar(&c.Metrics.Addr, "metrics-addr", "", "serve /metrics for Prometheus over HTTPS at `[ip]:port`")
	set.StringVar(&c.Metrics.TokenFile, "metrics-token-file", "", "`file` with the bearer token for /metrics")
	set.StringVar(&c.Metrics.ClientCA, "metrics-client-ca", "", "PEM `file` with the CAs that verify client certificates for /metrics")
	c.Dashboard.addFlags(set)
	c.Docker.addFlags(set)
	set.StringVar(&c.KubeAddr, "kube-addr", "", "serve the Kubernetes API with TLS on this `address`, [IP]:PORT, while the node is a manager")
	set.StringVar(&c.LogLevel, "log-level", "info", "log level: debug, info, warn or error")
	set.StringVar(&c.LogFormat, "log-format", "text", "log format: text or json")
	set.BoolVar(&c.RouteAccessLog, "route-access-log", true, "log the requests of routes to proxy.log in the state directory")
	c.LogMaxSize = 10 << 20
	size := flags.Var(set, "task-log-max-size", "", "size at which a task's log file is rotated", flags.Size, func(n int64) { c.LogMaxSize = uint64(n) })
	flags.Default(size, "10m")
	set.UintVar(&c.LogMaxFiles, "task-log-max-files", 3, "number of log files to keep for a task")
	c.AuditMaxSize = auditlog.DefaultSize
	flags.Default(flags.Var(set, "audit-max-size", "", "size of the audit log at which its oldest records are removed", flags.Size, flags.Into(&c.AuditMaxSize)), "256m")
	c.BuildCacheSize = builder.DefaultCacheBytes
	flags.Default(flags.Var(set, "build-cache-max-size", "", "size of the build cache at which its least recently used records are removed", flags.Size, flags.Into(&c.BuildCacheSize)), "10g")
	flags.Var(set, "disk-reserve", "", "free space below which the disk counts as nearly full (default 10% of the disk, at most 5g)", flags.Size,
		func(n int64) { c.DiskReserve = max(n, 1) }) // an explicit 0 must not select the default
	flags.Var(set, "memory-reserve", "", "memory that containers must leave available to the host, or 0 for none (default 3% of the memory, 128m to 512m)", flags.Size,
		func(n int64) { c.MemoryReserve = cmp.Or(n, -1) })
	set.StringArrayVar(&c.Labels, "label", nil, "label of this node for engine.labels.NAME constraints: `name=value` (repeatable)")
	set.StringArrayVar(&c.AddressPools, "default-address-pool", nil,
		"address pool for the subnets of bridge networks: `base=PREFIX,size=BITS` (repeatable; default Docker's pools)")
	flags.Default(flags.Var(set, "mtu", "", "MTU of the bridge networks that specify none", flags.Int(68, 65535), func(n int64) { c.MTU = int(n) }), "1500")
	set.StringVar(&c.PluginDir, "plugin-dir", "/run/docker/plugins", "`directory` with the sockets of secret drivers")
	set.StringArrayVar(&c.CDIDirs, "cdi-spec-dir", []string{"/etc/cdi", "/var/run/cdi"}, "`directory` with CDI specs of devices such as GPUs (repeatable)")
	set.StringArrayVar(&c.GenericResources, "node-generic-resource", nil,
		"generic resource that tasks can reserve, such as gpu=2, or gpu=NAME per unit: `kind=value` (repeatable)")
}

// fileFlag names the configuration file.
const fileFlag = "config"

// AddFileFlag declares the flag that names the configuration file. This flag can be set in the environment, but not in
// the file.
func AddFileFlag(set *pflag.FlagSet) {
	set.String(fileFlag, DefaultConfigFile, "configuration file")
}

// Fill sets the unset flags from the environment and the file. A missing file is an error only if
// it was specified explicitly.
func Fill(set *pflag.FlagSet, getenv func(string) string) error {
	file, explicit := configFile(set, getenv)
	settings, err := readFile(file, explicit, set)
	if err != nil {
		return err
	}
	var errs []error
	set.VisitAll(func(f *pflag.Flag) {
		if f.Changed || !isSetting(f) {
			return
		}
		from, values := "environment "+EnvName(f.Name), []string{getenv(EnvName(f.Name))}
		if values[0] == "" {
			from, values = fmt.Sprintf("configuration file %s:%d", file, settings[f.Name].line), settings[f.Name].values
		}
		for _, v := range values {
			if err := set.Set(f.Name, v); err != nil {
				errs = append(errs, fmt.Errorf("%s: %s %q: %w: %w", from, f.Name, v, err, errdefs.ErrInvalidArgument))
			}
		}
	})
	return errors.Join(errs...)
}

// configFile returns the file to read and whether it was specified explicitly.
func configFile(set *pflag.FlagSet, getenv func(string) string) (path string, explicit bool) {
	f := set.Lookup(fileFlag)
	if v := getenv(EnvName(fileFlag)); v != "" && !f.Changed {
		return v, true
	}
	return f.Value.String(), f.Changed
}

// isSetting reports whether the flag is a daemon configuration setting.
func isSetting(f *pflag.Flag) bool {
	return f != nil && f.Name != fileFlag && f.Name != program.ValidateFlag && f.Name != "help"
}

// EnvName returns the environment variable that corresponds to a flag.
func EnvName(flag string) string {
	return "MUSTER_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

var hostname = lazyregexp.New(`^[a-zA-Z0-9]([-a-zA-Z0-9._]{0,252}[a-zA-Z0-9])?$`)

// The allowed ranges of --task-log-max-files and --task-log-max-size.
const (
	maxLogFiles = 1000
	minLogSize  = 64 << 10
	maxLogSize  = 1 << 40
)

// Complete fills in host-dependent defaults and rejects invalid settings.
func (c *Config) Complete() (err error) {
	if c.Name == "" {
		if c.Name, err = os.Hostname(); err != nil {
			return fmt.Errorf("get the hostname: %w", err)
		}
	}
	if !hostname.MatchString(c.Name) {
		return fmt.Errorf("name %q: use letters, digits, hyphens and dots: %w", c.Name, errdefs.ErrInvalidArgument)
	}
	for _, dir := range []struct {
		flag string
		path *string
	}{{"state-dir", &c.StateDir}, {"run-dir", &c.RunDir}, {"plugin-dir", &c.PluginDir}} {
		if *dir.path == "" {
			return fmt.Errorf("--%s is empty: use a directory: %w", dir.flag, errdefs.ErrInvalidArgument)
		}
		if *dir.path, err = filepath.Abs(*dir.path); err != nil {
			return err
		}
	}
	// A unix socket path is limited to 107 bytes. Check the socket of the managed containerd, which has the longest
	// path.
	if n := len(filepath.Join(c.RunDir, "containerd", "containerd.sock.ttrpc")); n > 107 {
		return fmt.Errorf("--run-dir %s is too long by %d characters for the sockets in it: %w", c.RunDir, n-107, errdefs.ErrInvalidArgument)
	}
	c.CgroupParent = cmp.Or(c.CgroupParent, string(cgroup.Default()))
	if err := cgroup.Parent(c.CgroupParent).Validate(); err != nil {
		return fmt.Errorf("--cgroup-parent %q: %w", c.CgroupParent, err)
	}
	if c.GossipPort == 0 {
		return fmt.Errorf("--gossip-port 0: use 1 to 65535: %w", errdefs.ErrInvalidArgument)
	}
	if err := c.checkLimits(); err != nil {
		return err
	}
	for _, l := range c.Labels {
		if k, _, ok := strings.Cut(l, "="); !ok || k == "" {
			return fmt.Errorf("--label %q: use NAME=VALUE: %w", l, errdefs.ErrInvalidArgument)
		}
	}
	if err := spec.ValidateNodeLabels(c.labels()); err != nil {
		return fmt.Errorf("--label: %w", err)
	}
	if _, err := resource.ParseOffer(c.GenericResources); err != nil {
		return fmt.Errorf("--node-generic-resource: %w", err)
	}
	if err := standalone.CheckAddressPools(c.AddressPools); err != nil {
		return fmt.Errorf("--default-address-pool: %w", err)
	}
	if _, err := c.level(); err != nil {
		return err
	}
	if c.LogFormat != "text" && c.LogFormat != "json" {
		return fmt.Errorf("--log-format %q: use text or json: %w", c.LogFormat, errdefs.ErrInvalidArgument)
	}
	return nil
}

func (c *Config) checkLimits() error {
	if total := cgroup.HostMemory("/proc").Total; c.MemoryReserve > total {
		return fmt.Errorf("--memory-reserve %d: use less than the host's %d bytes: %w", c.MemoryReserve, total, errdefs.ErrInvalidArgument)
	}
	return c.checkLogs()
}

// checkLogs rejects out-of-range limits for task logs and the audit log.
func (c *Config) checkLogs() error {
	if c.LogMaxFiles < 1 || c.LogMaxFiles > maxLogFiles {
		return fmt.Errorf("--task-log-max-files %d: use 1 to %d: %w", c.LogMaxFiles, maxLogFiles, errdefs.ErrInvalidArgument)
	}
	if c.LogMaxSize < minLogSize || c.LogMaxSize > maxLogSize {
		return fmt.Errorf("--task-log-max-size %d: use %d to %d bytes: %w", c.LogMaxSize, minLogSize, maxLogSize, errdefs.ErrInvalidArgument)
	}
	if c.AuditMaxSize < auditlog.MinSize || c.AuditMaxSize > auditlog.MaxSize {
		return fmt.Errorf("--audit-max-size %d: use 16m to 16g: %w", c.AuditMaxSize, errdefs.ErrInvalidArgument)
	}
	return nil
}

func (c *Config) level() (slog.Level, error) {
	var l slog.Level
	if err := l.UnmarshalText([]byte(c.LogLevel)); err != nil {
		return 0, fmt.Errorf("--log-level %q: use debug, info, warn or error: %w", c.LogLevel, errdefs.ErrInvalidArgument)
	}
	return l, nil
}

// Logger returns the daemon's logger, which writes to standard error.
func (c *Config) Logger() *slog.Logger {
	level, _ := c.level() // checked by Complete
	opts := &slog.HandlerOptions{Level: level}
	if c.LogFormat == "json" {
		return slog.New(slog.NewJSONHandler(os.Stderr, opts))
	}
	return slog.New(slog.NewTextHandler(os.Stderr, opts))
}

// Socket returns the path of the daemon's API socket.
func (c *Config) Socket() string { return filepath.Join(c.RunDir, "muster.sock") }

// listenAddress parses the [IP]:PORT value of a flag. The error message suggests the port in the argument "usual".
func listenAddress(flag, value string, usual int) (netip.AddrPort, error) {
	written := value
	if strings.HasPrefix(written, ":") {
		written = "0.0.0.0" + written // Go listens on both IPv4 and IPv6 for this address
	}
	addr, err := netip.ParseAddrPort(written)
	if err != nil || addr.Port() == 0 {
		return addr, fmt.Errorf("%s %q: use [IP]:PORT, such as :%d or 127.0.0.1:%d: %w", flag, value, usual, usual, errdefs.ErrInvalidArgument)
	}
	return addr, nil
}

// httpPorts returns the ports on which the daemon serves HTTP.
func (c *Config) httpPorts() (ports []uint32) {
	if addr, err := c.Dashboard.address(); err == nil && addr.IsValid() {
		ports = append(ports, uint32(addr.Port()))
	}
	if addr, err := c.Docker.address(); err == nil && addr.IsValid() {
		ports = append(ports, uint32(addr.Port()))
	}
	if port := c.Metrics.Port(); port != 0 {
		ports = append(ports, port)
	}
	if addr, err := c.kubeAddress(); err == nil && addr.IsValid() {
		ports = append(ports, uint32(addr.Port()))
	}
	return ports
}

// netnsDir returns the directory of the tasks' network namespaces.
func (c *Config) netnsDir() string { return filepath.Join(c.RunDir, "netns") }

func (c *Config) generic() []*clusterpb.GenericResource {
	offer, _ := resource.ParseOffer(c.GenericResources) // checked by Complete
	return offer
}

func (c *Config) labels() map[string]string {
	labels := make(map[string]string)
	for _, l := range c.Labels {
		k, v, _ := strings.Cut(l, "=")
		labels[k] = v
	}
	return labels
}

// catalog returns the node's CDI device catalog.
func (c *Config) catalog() devices.Catalog { return devices.Catalog{Dirs: c.CDIDirs} }
