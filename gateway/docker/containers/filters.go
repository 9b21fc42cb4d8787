package containers

import (
	"cmp"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/container"
	dockernetwork "github.com/moby/moby/api/types/network"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/label"
	"github.com/muster/muster/proto/pod"
)

// predicate selects containers.
type predicate func(view) bool

// filterParser parses one value of a "docker ps --filter" key into a predicate.
type filterParser func(value string) (predicate, error)

// filters returns the filters by key. lookUp finds the container named by "before" or "since".
func filters(refs references, lookUp func(name string) (view, error)) map[string]filterParser {
	relative := func(order int) filterParser {
		return func(name string) (predicate, error) {
			other, err := lookUp(name)
			return func(v view) bool { return newestFirst(v, other) == order }, err
		}
	}
	return map[string]filterParser{
		"ancestor":  plain(refs.hasAncestor),
		"before":    relative(+1),
		"exited":    byExitCode,
		"expose":    byPort(func(p container.PortSummary) uint16 { return p.PrivatePort }),
		"health":    byEnum(view.health, container.ValidateHealthStatus),
		"id":        plain(func(v view, prefix string) bool { return strings.HasPrefix(v.dockerID(), prefix) }),
		"is-task":   byIsTask,
		"isolation": plain(func(_ view, wanted string) bool { return container.Isolation(wanted).IsDefault() }),
		"label":     plain(func(v view, wanted string) bool { return label.Match(v.labels(), wanted) }),
		"name":      byName,
		"network":   plain(view.inNetwork),
		"publish":   byPort(func(p container.PortSummary) uint16 { return p.PublicPort }),
		"since":     relative(-1),
		"status":    byEnum(view.state, container.ValidateContainerState),
		"volume":    plain(hasMount),
	}
}

// compile builds one predicate from filter values. It combines the values of one key with OR, and different keys with
// AND. Labels are also combined with AND. The map "known" must contain every key.
func compile(known map[string]filterParser, values filter.Values) (predicate, error) {
	var groups [][]predicate
	for _, key := range slices.Sorted(maps.Keys(values)) {
		for i, value := range values[key] {
			p, err := known[key](value)
			if err != nil {
				return nil, rest.Invalidf("invalid filter '%s=%s': %v", key, value, err)
			}
			if i == 0 || key == "label" {
				groups = append(groups, nil)
			}
			groups[len(groups)-1] = append(groups[len(groups)-1], p)
		}
	}
	return func(v view) bool {
		for _, alternatives := range groups {
			if !slices.ContainsFunc(alternatives, func(p predicate) bool { return p(v) }) {
				return false
			}
		}
		return true
	}, nil
}

// plain returns a filter that accepts any value.
func plain(match func(v view, value string) bool) filterParser {
	return func(value string) (predicate, error) { return func(v view) bool { return match(v, value) }, nil }
}

func byEnum[W ~string](of func(view) W, validate func(W) error) filterParser {
	return func(value string) (predicate, error) {
		return func(v view) bool { return of(v) == W(value) }, validate(W(value))
	}
}

func byPort(of func(container.PortSummary) uint16) filterParser {
	return func(value string) (predicate, error) {
		r, err := dockernetwork.ParsePortRange(value)
		within := func(p container.PortSummary) bool {
			return p.Type == string(r.Proto()) && max(1, r.Start()) <= of(p) && of(p) <= r.End()
		}
		return func(v view) bool { return slices.ContainsFunc(ports(v), within) }, err
	}
}

// byName matches with and without the leading slash, as Docker does.
func byName(value string) (predicate, error) {
	pattern, err := regexp.Compile(value)
	return func(v view) bool { return pattern.MatchString(v.name()) || pattern.MatchString(v.name()[1:]) }, err
}

func byExitCode(value string) (predicate, error) {
	code, err := strconv.Atoi(value)
	if err != nil {
		return nil, errors.New("must be an integer")
	}
	return func(v view) bool { return v.state() == container.StateExited && int(v.status().GetExitCode()) == code }, nil
}

// hasAncestor reports whether a container's image is the named image, or is built on it.
func (r references) hasAncestor(v view, name string) bool {
	if hasImage(v, name) {
		return true
	}
	base, err := r.image(name)
	if err != nil || base.Digest == v.GetImageDigest() {
		return err == nil
	}
	own, _ := r.image(v.GetImageDigest()) // a removed image has no ancestors
	return isBuiltOn(own.Image, base.Image)
}

// isBuiltOn reports whether an image adds build steps to a base image. Images do not record their base, so it compares
// the layers and the history. The layers alone are not enough, because a step such as ENV adds none.
func isBuiltOn(own, base ocispec.Image) bool {
	layers, steps := len(base.RootFS.DiffIDs), len(base.History)
	if layers+steps == 0 || len(own.RootFS.DiffIDs) < layers || len(own.History) <= steps {
		return false
	}
	sameStep := func(a, b ocispec.History) bool { return a.CreatedBy == b.CreatedBy && a.EmptyLayer == b.EmptyLayer }
	return slices.Equal(own.RootFS.DiffIDs[:layers], base.RootFS.DiffIDs) && slices.EqualFunc(own.History[:steps], base.History, sameStep)
}

// hasImage reports whether name is the container's image, its digest, or a prefix of the digest.
func hasImage(v view, name string) bool {
	own, _ := image.Parse(v.image())
	switch ref, err := image.Parse(name); {
	case err == nil && ref.IsPinned():
		return ref.Digest.String() == v.GetImageDigest()
	case err == nil && ref.Name() == own.Name():
		return true
	}
	return name != "" && strings.HasPrefix(v.GetImageDigest(), "sha256:"+strings.TrimPrefix(name, "sha256:"))
}

func hasNetwork(endpoints map[string]*dockernetwork.EndpointSettings, name string) bool {
	for known, e := range endpoints {
		if known == name || len(name) >= pod.MinPrefix && strings.HasPrefix(e.NetworkID, name) {
			return true
		}
	}
	return false
}

func hasMount(v view, name string) bool {
	return slices.ContainsFunc(v.mountPoints(), func(m container.MountPoint) bool { return name == cmp.Or(m.Name, m.Source) || name == m.Destination })
}
