// Package logdriver defines the log drivers and their options. Managers validate them with [Parse],
// and nodes use the [Config] that it returns.
package logdriver

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Names of the drivers.
const (
	Local    = "local"
	JSONFile = "json-file"
	Journald = "journald"
	Syslog   = "syslog"
	Fluentd  = "fluentd"
	OTLP     = "otlp"
	None     = "none"
)

// Names lists the drivers.
func Names() []string { return []string{Local, JSONFile, Journald, Syslog, Fluentd, OTLP, None} }

// Name returns the name of a driver; the default is [Local].
func Name(d *clusterpb.LogDriver) string { return cmp.Or(d.GetName(), Local) }

// TagOption is the option that holds a template; see spec.LogTag.
const TagOption = "tag"

// Formats of syslog messages.
const (
	RFC3164      = "rfc3164"
	RFC5424      = "rfc5424"
	RFC5424Micro = "rfc5424micro"
)

// Config is a driver with its options parsed and their defaults filled in.
type Config struct {
	Name string
	// MaxSize is the size of a log file in bytes, and MaxFiles is the number of files per container.
	// 0 means the node's own setting.
	MaxSize  int64
	MaxFiles int
	// Labels and Env select the attributes that are added to each line.
	Labels, Env Selector

	// Address is the receiver's address. TLS applies if the address uses TLS.
	Address Address
	TLS     TLS
	// Timeout limits one delivery attempt. RetryWait is the initial backoff after a failure.
	Timeout, RetryWait time.Duration
	// Compress enables gzip for json-file's rotated files and for otlp's requests.
	Compress bool

	// Facility (0 to 23) and Format apply to syslog. If Format is empty, the address determines the format.
	Facility int
	Format   string
	// RequestAck and SubSecond apply to fluentd.
	RequestAck, SubSecond bool
	// Headers apply to otlp. They may contain credentials.
	Headers map[string]string
}

// TLS configures verification of a receiver and client authentication. The files are PEM files on
// the node. Without CAFile the node's system roots are trusted.
type TLS struct {
	CAFile, CertFile, KeyFile string
	SkipVerify                bool
}

// Parse checks a driver and its options; nil is the default driver. Errors are
// invalid arguments and quote no credentials.
func Parse(d *clusterpb.LogDriver) (Config, error) {
	c := defaults(Name(d))
	if err := c.parse(d); err != nil {
		return Config{}, fmt.Errorf("%w: %w", err, errdefs.ErrInvalidArgument)
	}
	return c, nil
}

func defaults(name string) Config {
	c := Config{Name: name, Timeout: 10 * time.Second, RetryWait: 250 * time.Millisecond}
	switch name {
	case Journald:
		c.Address = Address{Network: "unixgram", Target: "/run/systemd/journal/socket"}
	case Syslog:
		c.Address = Address{Network: "unixgram", Target: "/dev/log"}
		c.Facility = slices.Index(strings.Fields(facilities), "daemon")
	case Fluentd:
		c.Address = Address{Network: "tcp", Target: "127.0.0.1:" + fluentdPort}
	case OTLP:
		c.Address = Address{Network: "http", Target: "http://127.0.0.1:4318" + otlpPath}
	}
	return c
}

func (c *Config) parse(d *clusterpb.LogDriver) error {
	if !slices.Contains(Names(), c.Name) {
		return fmt.Errorf("log driver %s: use %s", text.Quote(c.Name), strings.Join(Names(), ", "))
	}
	given, err := allOptions(d)
	if err != nil {
		return err
	}
	known := c.options()
	for _, key := range slices.Sorted(maps.Keys(given)) {
		set, ok := known[key]
		if !ok {
			return fmt.Errorf("log option %s: %s", text.Quote(key), c.explainUnknown(key))
		}
		if err := set(given[key]); err != nil {
			return fmt.Errorf("log option %s: %w", quoteOption(key, given[key]), err)
		}
	}
	switch {
	case c.TLS != TLS{} && !c.Address.TLS:
		return fmt.Errorf("log options for TLS need an address that uses TLS, not %s", c.Address)
	case (c.TLS.CertFile == "") != (c.TLS.KeyFile == ""):
		return fmt.Errorf("log options %[1]s-tls-cert and %[1]s-tls-key: use both or neither", c.Name)
	}
	return nil
}

// explainUnknown explains an option that the driver does not support.
func (c *Config) explainUnknown(key string) string {
	if c.Name == None {
		return "the log driver none stores no logs"
	}
	switch key {
	case "fluentd-buffer-limit", "fluentd-max-retries", "cache-disabled", "cache-max-size", "cache-max-file":
		return "lines are buffered in the task's log files until they are delivered; use max-size and max-file to limit the files"
	}
	return "the driver " + c.Name + " supports " + strings.Join(slices.Sorted(maps.Keys(c.options())), ", ")
}
