package spec

import (
	"fmt"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/template"
)

const (
	maxHostname = 63  // one less than the limit of sethostname(2)
	maxDomain   = 253 // RFC 1035, 2.3.4, as text
	maxLabelKey = 128
)

var (
	hostname  = lazyregexp.New(`^[a-zA-Z0-9]([-a-zA-Z0-9_.]*[a-zA-Z0-9])?$`)
	domain    = lazyregexp.New(`^(\.|[a-zA-Z0-9_]([-a-zA-Z0-9_.]*[a-zA-Z0-9_.])?)$`)
	dnsOption = lazyregexp.New(`^[-a-zA-Z0-9_]+(:[0-9]+)?$`)
	account   = lazyregexp.New(`^[^\s:]+(:[^\s:]+)?$`)
	groupOnly = lazyregexp.New(`^:[0-9]{1,10}$`) // the image's user with another group
	labelKey  = lazyregexp.New(`^[^\s=]+$`)
	// The label names and values that constraints can match (package constraint).
	nodeLabel      = lazyregexp.New(`^[A-Za-z0-9_][A-Za-z0-9\-_./]*$`)
	nodeLabelValue = lazyregexp.New(`^[A-Za-z0-9:\-_ .*()?+\[\]\\^$|/]*$`)
	// The sysctls that the kernel keeps per container (man 7 namespaces).
	namespaced = lazyregexp.New(`^(net\.[^\s=]+|fs\.mqueue\.[a-z_]+|kernel\.(msgmax|msgmnb|msgmni|sem|shmall|shmmax|shmmni|shm_rmid_forced))$`)
)

// isFreeText reports whether a field is passed verbatim to the service's processes or to API clients. All
// other strings must be a single line.
func isFreeText(fd protoreflect.FieldDescriptor) bool {
	switch fd.FullName() {
	case "cluster.v1.ContainerSpec.env", "cluster.v1.ContainerSpec.command", "cluster.v1.ContainerSpec.args",
		"cluster.v1.HealthCheck.test", "cluster.v1.ContainerSpec.labels", "cluster.v1.ServiceSpec.labels", "cluster.v1.NetworkSpec.labels",
		"cluster.v1.FileSpec.labels", "cluster.v1.VolumeSpec.labels", "cluster.v1.HookCommand.command", "cluster.v1.HookCommand.env":
		return true
	case "cluster.v1.LogDriver.credentials": // proto/logdriver validates these, and its errors do not quote them
		return true
	}
	return false
}

// validateStrings rejects strings, in any field of a spec, that could control a terminal or inject
// lines into a file of the container.
func validateStrings(s proto.Message) error {
	if err := text.Check(s); err != nil {
		return err
	}
	return text.Each(s, func(fd protoreflect.FieldDescriptor, key bool, v string) error {
		if !key && isFreeText(fd) {
			return nil
		}
		return text.CheckLine(strings.ReplaceAll(string(fd.Name()), "_", " "), v)
	})
}

// validatePattern rejects values that are too long or do not match the pattern.
func validatePattern(field string, form lazyregexp.Regexp, longest int, allowed string, values ...string) error {
	for _, v := range values {
		if len(v) > longest || !form.MatchString(v) {
			return invalid("%s %s: use %s", field, text.Quote(v), allowed)
		}
	}
	return nil
}

func validateLabels(field string, labels map[string]string) error {
	return validatePattern(field+" label", labelKey, maxLabelKey, "1 to 128 bytes without spaces and \"=\" for its name", slices.Sorted(maps.Keys(labels))...)
}

// ValidateNodeLabels rejects node or daemon labels that no constraint could match.
func ValidateNodeLabels(labels map[string]string) error {
	for _, k := range slices.Sorted(maps.Keys(labels)) {
		for _, err := range []error{
			validatePattern("label", nodeLabel, maxLabelKey, "letters, digits and - _ . / for its name, starting with a letter, digit or _", k),
			validatePattern("value of label "+k, nodeLabelValue, maxLabelKey, "at most 128 letters, digits, spaces and : - _ . * ( ) ? + [ ] \\ ^ $ | /", labels[k]),
		} {
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// validateHostSettings validates a task's hostname, extra hosts, DNS settings and sysctls.
func validateHostSettings(t *clusterpb.TaskSpec) error {
	if h := t.GetHostname(); !template.Has(h) { // templates are validated after expansion
		if err := validateHostname(h); err != nil {
			return err
		}
	}
	for _, line := range t.GetHosts() {
		addr, name, _ := strings.Cut(line, " ")
		if _, err := netip.ParseAddr(addr); err != nil {
			return invalid("host %s: use an IP address, a space and a name", text.Quote(line))
		}
		if err := validatePattern("host", hostname, maxDomain, "letters, digits, hyphens and dots", name); err != nil {
			return err
		}
	}
	for _, addr := range t.GetDns().GetServers() {
		if _, err := netip.ParseAddr(addr); err != nil {
			return invalid("dns server %s: use an IP address", text.Quote(addr))
		}
	}
	if err := validatePattern("dns search domain", domain, maxDomain, "a domain such as example.com, or \".\" for none", t.GetDns().GetSearch()...); err != nil {
		return err
	}
	if err := validatePattern("dns option", dnsOption, maxDomain, "a resolv.conf(5) option such as ndots:2", t.GetDns().GetOptions()...); err != nil {
		return err
	}
	return validatePattern("sysctl", namespaced, maxDomain, "a namespaced sysctl: net.*, fs.mqueue.*, kernel.shm*, kernel.msg* or kernel.sem",
		slices.Sorted(maps.Keys(t.GetSysctls()))...)
}

// validateRuntimeSettings validates the container settings that the runtime interprets.
func validateRuntimeSettings(c *clusterpb.ContainerSpec) error {
	if err := validateProcessUser(c.GetUser()); err != nil {
		return err
	}
	if err := validatePattern("group", account, maxDomain, "a name or a number", c.GetGroups()...); err != nil {
		return err
	}
	if err := validateCapabilities(slices.Concat(c.GetCapAdd(), c.GetCapDrop())...); err != nil {
		return err
	}
	if err := validateUlimits(c.GetUlimits()); err != nil {
		return err
	}
	if at := c.GetTerminationLog().GetPath(); c.GetTerminationLog() != nil && (at == "/" || at != path.Join("/", at)) {
		return invalid("termination log %s: use the clean, absolute path of a file", text.Quote(at))
	}
	if s := c.GetStopSignal(); s != "" {
		if _, err := Signal(s); err != nil {
			return fmt.Errorf("stop %w", err)
		}
	}
	return nil
}

func validateProcessUser(user string) error {
	if !strings.Contains(strings.TrimSuffix(user, ":"), ":") { // as in Docker, the group may be empty
		user = strings.TrimSuffix(user, ":")
	}
	if user == "" || groupOnly.MatchString(user) {
		return nil
	}
	return validatePattern("user", account, maxDomain, "NAME or UID, optionally followed by :GROUP or :GID", user)
}
