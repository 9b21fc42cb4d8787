package flags

import (
	"encoding/csv"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Mount is a container mount in Docker's syntax: type=volume,source=NAME,target=PATH plus
// type-specific keys.
var Mount = Kind[*clusterpb.Mount]{"mount", parseMount}

// MountTarget is the path of a mount in the container.
var MountTarget = Kind[string]{"path", func(s string) (string, error) {
	if !path.IsAbs(s) {
		return "", errorf("must be the path in the container, such as /data")
	}
	return path.Clean(s), nil
}}

const mountForm = "must be type=volume|bind|tmpfs|image|pod,source=VOLUME|PATH|IMAGE,target=PATH[,readonly][,...]"

func parseMount(s string) (*clusterpb.Mount, error) {
	fields, err := csv.NewReader(strings.NewReader(s)).Read()
	if err != nil {
		return nil, errorf("%s", mountForm)
	}
	kind := "volume"
	for _, field := range fields {
		if key, value, _ := strings.Cut(field, "="); strings.EqualFold(key, "type") {
			kind = strings.ToLower(value)
		}
	}
	if kind == "cluster" { // a synonym for "volume", because every named volume is a cluster object
		kind = "volume"
	}
	m, err := mountOf(kind)
	if err != nil {
		return nil, err
	}
	for _, field := range fields {
		key, value, given := strings.Cut(field, "=")
		key = strings.ToLower(key)
		set, known := mountKeys[key]
		of, _, _ := strings.Cut(key, "-")
		switch {
		case !known:
			return nil, errorf("unknown key %q: %s", key, mountForm)
		case key != of && kind != of:
			return nil, errorf("%s is for type=%s, and this is a mount of type %s", key, of, kind)
		case value == "" && (given || !slices.Contains(mountSwitches, key)):
			return nil, errorf("%s has no value: %s", key, mountForm)
		}
		if err := set(m, value); err != nil {
			return nil, errorf("%s %q: %w", key, value, err)
		}
	}
	if m.GetTarget() == "" {
		return nil, errorf("has no target: %s", mountForm)
	}
	return m, nil
}

// mountOf returns an empty mount of a type.
func mountOf(kind string) (*clusterpb.Mount, error) {
	switch kind {
	case "volume":
		return &clusterpb.Mount{Source: &clusterpb.Mount_Volume{Volume: &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{}}}}, nil
	case "bind":
		return &clusterpb.Mount{Source: &clusterpb.Mount_Bind{Bind: &clusterpb.BindMount{}}}, nil
	case "tmpfs":
		return &clusterpb.Mount{Source: &clusterpb.Mount_Tmpfs{Tmpfs: &clusterpb.TmpfsMount{}}}, nil
	case "pod":
		return &clusterpb.Mount{Source: &clusterpb.Mount_Pod{Pod: &clusterpb.PodMount{}}}, nil
	case "image":
		return &clusterpb.Mount{Source: &clusterpb.Mount_Image{Image: &clusterpb.ImageMount{}}}, nil
	}
	return nil, errorf("type %q is not supported: must be volume, bind, tmpfs, image or pod", kind)
}

// mountSwitches are the boolean keys. Such a key is true if it is given without a value.
var mountSwitches = []string{"readonly", "ro", "volume-nocopy", "bind-nonrecursive", "bind-create-src"}

type setMount = func(m *clusterpb.Mount, value string) error

// mountKeys maps each mount key to its setter. Type-specific keys start with the type's name.
var mountKeys = map[string]setMount{
	"type":        func(*clusterpb.Mount, string) error { return nil }, // read before the others
	"source":      setMountSource,
	"src":         setMountSource,
	"target":      setMountTarget,
	"dst":         setMountTarget,
	"destination": setMountTarget,
	"readonly":    setMountReadOnly,
	"ro":          setMountReadOnly,
	// The value is validated but has no effect. On Linux, a container sees the node's files directly, so every mount is
	// fully consistent.
	"consistency": setWord(map[string]bool{"default": true, "consistent": true, "cached": true, "delegated": true}, func(*clusterpb.Mount, bool) {}),

	"bind-propagation": setWord(map[string]clusterpb.BindMount_Propagation{
		"rprivate": clusterpb.BindMount_PROPAGATION_RPRIVATE, "private": clusterpb.BindMount_PROPAGATION_PRIVATE,
		"rshared": clusterpb.BindMount_PROPAGATION_RSHARED, "shared": clusterpb.BindMount_PROPAGATION_SHARED,
		"rslave": clusterpb.BindMount_PROPAGATION_RSLAVE, "slave": clusterpb.BindMount_PROPAGATION_SLAVE,
	}, func(m *clusterpb.Mount, p clusterpb.BindMount_Propagation) { m.GetBind().Propagation = p }),
	"bind-recursive": setWord(map[string]clusterpb.BindMount_Recursion{
		"enabled": clusterpb.BindMount_RECURSION_ENABLED, "disabled": clusterpb.BindMount_RECURSION_DISABLED,
		"writable": clusterpb.BindMount_RECURSION_WRITABLE, "readonly": clusterpb.BindMount_RECURSION_READONLY,
	}, func(m *clusterpb.Mount, r clusterpb.BindMount_Recursion) { m.GetBind().Recursion = r }),
	"bind-nonrecursive": setSwitch(func(m *clusterpb.Mount, on bool) { // Docker's predecessor of bind-recursive
		m.GetBind().Recursion = clusterpb.BindMount_RECURSION_ENABLED
		if on {
			m.GetBind().Recursion = clusterpb.BindMount_RECURSION_DISABLED
		}
	}),
	"bind-create-src": setSwitch(func(m *clusterpb.Mount, on bool) { m.GetBind().CreateSource = on }),

	"volume-subpath": func(m *clusterpb.Mount, v string) error { m.GetVolume().Subpath = v; return nil },
	"volume-nocopy":  setSwitch(func(m *clusterpb.Mount, on bool) { m.GetVolume().NoCopy = on }),
	"volume-label":   setPair(Label, func(m *clusterpb.Mount) *map[string]string { return &m.GetVolume().GetVolume().Labels }),
	"volume-opt":     setPair(Pair, func(m *clusterpb.Mount) *map[string]string { return &m.GetVolume().GetVolume().Options }),
	"volume-driver":  setWord(map[string]bool{"local": true}, func(*clusterpb.Mount, bool) {}), // the only driver

	"tmpfs-size": func(m *clusterpb.Mount, v string) (err error) {
		m.GetTmpfs().SizeBytes, err = parseSize(v)
		return err
	},
	"tmpfs-mode": func(m *clusterpb.Mount, v string) error {
		n, err := strconv.ParseUint(v, 8, 32)
		if err != nil || n > 0o7777 {
			return errorf("must be octal from 0 to 7777, such as 1777")
		}
		m.GetTmpfs().Mode = uint32(n)
		return nil
	},
	"tmpfs-opt": func(m *clusterpb.Mount, v string) error {
		m.GetTmpfs().Options = append(m.GetTmpfs().Options, v)
		return nil
	},
	"image-subpath": func(m *clusterpb.Mount, v string) error { m.GetImage().Subpath = v; return nil },
}

func setMountSource(m *clusterpb.Mount, v string) (err error) {
	switch from := m.GetSource().(type) {
	case *clusterpb.Mount_Volume:
		from.Volume.Volume.Name = v
	case *clusterpb.Mount_Pod:
		from.Pod.Name = v
	case *clusterpb.Mount_Image:
		from.Image.Image = v
	case *clusterpb.Mount_Bind:
		from.Bind.Source = v
		if strings.HasPrefix(v, ".") { // relative to the client's working directory, as in Docker
			from.Bind.Source, err = filepath.Abs(v)
		}
	case *clusterpb.Mount_Tmpfs:
		return errorf("a mount of type tmpfs has no source")
	}
	return err
}

func setMountTarget(m *clusterpb.Mount, v string) error {
	m.Target = v
	return nil
}

var setMountReadOnly = setSwitch(func(m *clusterpb.Mount, on bool) { m.ReadOnly = on })

// setSwitch returns the setter for a boolean key. A key without a value is true.
func setSwitch(set func(*clusterpb.Mount, bool)) setMount {
	return func(m *clusterpb.Mount, v string) error {
		on, err := true, error(nil)
		if v != "" {
			on, err = parseBool(v)
		}
		set(m, on)
		return err
	}
}

// setWord returns the setter for a key with named values.
func setWord[T any](words map[string]T, set func(*clusterpb.Mount, T)) setMount {
	names := make([]string, 0, len(words))
	for name := range words {
		names = append(names, name)
	}
	slices.Sort(names)
	kind := OneOf(names, words)
	return func(m *clusterpb.Mount, v string) error {
		value, err := kind.Parse(strings.ToLower(v))
		if err == nil {
			set(m, value)
		}
		return err
	}
}

// setPair returns the setter for a key that is repeated for each map entry.
func setPair(kind Kind[[2]string], of func(*clusterpb.Mount) *map[string]string) setMount {
	return func(m *clusterpb.Mount, v string) error {
		pair, err := kind.Parse(v)
		if err != nil {
			return err
		}
		entries := of(m)
		if *entries == nil {
			*entries = make(map[string]string)
		}
		(*entries)[pair[0]] = pair[1]
		return nil
	}
}
