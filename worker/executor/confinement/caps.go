package confinement

import (
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/proto/spec"
)

// mergeCaps returns Docker's default capabilities with the add and drop lists applied. Names are case-insensitive and
// the CAP_ prefix is optional. ALL expands to all known capabilities. Adding ALL grants every known capability that is
// not dropped. Dropping ALL grants only the added capabilities.
func mergeCaps(known, add, drop []string) ([]string, error) {
	add, err := normaliseCaps(add)
	if err != nil {
		return nil, err
	}
	drop, err = normaliseCaps(drop)
	if err != nil {
		return nil, err
	}
	isAvailable := func(name string) bool { return name == spec.AllCapabilities || slices.Contains(known, name) }
	if missing := slices.DeleteFunc(slices.Clone(add), isAvailable); len(missing) > 0 {
		return nil, errtext.Invalidf("the container requests %s, which this node cannot grant: remove each such capability from --cap-add, "+
			"or, if the node runs in a container such as LXC, allow it there", strings.Join(dedupe(missing), ", "))
	}
	var have []string
	switch {
	case slices.Contains(add, spec.AllCapabilities):
		have = slices.Clone(known)
	case slices.Contains(drop, spec.AllCapabilities):
		return dedupe(add), nil
	default:
		have = append(spec.DefaultCapabilities(), add...)
	}
	return dedupe(slices.DeleteFunc(have, func(c string) bool { return slices.Contains(drop, c) })), nil
}

func normaliseCaps(names []string) ([]string, error) {
	out := make([]string, 0, len(names))
	for _, name := range names {
		c, err := spec.Capability(name)
		if err != nil {
			return nil, err
		}
		out = append(out, c)
	}
	return out, nil
}

func dedupe(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}

// capabilities returns the capability sets of a process. A non-root process gets only the bounding set, since execve
// would clear the other sets.
func capabilities(caps []string, uid uint32) *specs.LinuxCapabilities {
	if uid != 0 {
		return &specs.LinuxCapabilities{Bounding: caps}
	}
	return &specs.LinuxCapabilities{Bounding: caps, Effective: caps, Permitted: caps}
}

// ApplyToCommand sets the capabilities of an additional process in a container. p is a copy of the
// container's main process, possibly with a different user.
func ApplyToCommand(p *specs.Process, privileged bool, m Machine) {
	caps := p.Capabilities.Bounding
	if privileged {
		caps = m.Caps
	}
	p.Capabilities = capabilities(caps, p.User.UID)
}
