package confinement

import (
	"slices"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/muster/muster/proto/spec"
)

// mergeCaps returns Docker's default capabilities with add and drop applied.
// Names are taken in any case, with or without CAP_; ALL stands for all of known.
// Adding all and dropping some leaves the others; dropping all and adding some
// leaves those.
func mergeCaps(known, add, drop []string) ([]string, error) {
	add, err := normaliseCaps(add)
	if err != nil {
		return nil, err
	}
	drop, err = normaliseCaps(drop)
	if err != nil {
		return nil, err
	}
	for _, name := range add {
		if name != spec.AllCapabilities && !slices.Contains(known, name) {
			return nil, lacks("the service asks for %s, which no process of this node can have", name)
		}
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

// capabilities gives a process its capabilities. A process that is not root's
// only keeps them as a bound, which is what execve would leave it.
func capabilities(caps []string, uid uint32) *specs.LinuxCapabilities {
	if uid != 0 {
		return &specs.LinuxCapabilities{Bounding: caps}
	}
	return &specs.LinuxCapabilities{Bounding: caps, Effective: caps, Permitted: caps}
}

// ApplyToCommand sets the capabilities of a further process in a container. p is a copy
// of the container's own process, perhaps with another user.
func ApplyToCommand(p *specs.Process, privileged bool, m Machine) {
	caps := p.Capabilities.Bounding
	if privileged {
		caps = m.Caps
	}
	p.Capabilities = capabilities(caps, p.User.UID)
}
