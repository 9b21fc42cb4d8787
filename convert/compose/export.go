package compose

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/muster/muster/convert/compose/model"
	"github.com/muster/muster/convert/docker"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
)

// Export returns a compose file from which [Load] recreates the same stack objects. There are two exceptions:
// credentials are omitted, and secrets with content become external. The second result, trees, maps file names to
// archives (proto/configtree). The archives must be unpacked next to the compose file.
func Export(name string, objects *clusterpb.ObjectSet) (yaml []byte, trees map[string][]byte, err error) {
	e := &exporter{
		prefix: name + "_", name: name, sections: make(map[string]mapping), keys: make(map[[2]string]string),
		volumes: make(map[string]*clusterpb.VolumeSpec), trees: make(map[string][]byte),
	}
	for _, n := range objects.GetNetworks() {
		e.declare("networks", n.GetName(), exportNetwork(n))
	}
	for _, f := range objects.GetFiles() {
		e.declareFile(f.GetSpec(), f.GetContent())
	}
	for _, v := range objects.GetVolumes() {
		e.declareVolume(v.GetSpec(), v.GetPolicy())
	}
	for _, s := range objects.GetServices() {
		e.reserve("services", s.GetSpec().GetName())
	}
	for _, s := range objects.GetServices() {
		e.sections["services"][e.serviceKey(s.GetSpec().GetName())] = e.service(s)
	}
	root := make(map[string]any)
	for section, entries := range e.sections {
		root[section], _ = plain(entries)
	}
	yaml, err = model.Marshal(root)
	return yaml, e.trees, err
}

// exporter collects the top-level sections of a file.
type exporter struct {
	name, prefix string
	sections     map[string]mapping
	// keys maps each object's section and full name to its key.
	keys map[[2]string]string
	// volumes holds the stack's volumes by name.
	volumes map[string]*clusterpb.VolumeSpec
	trees   map[string][]byte
}

func (e *exporter) key(section, name string) string { return e.keys[[2]string{section, name}] }

// serviceKey returns the key of a service, or its name if it is outside the stack.
func (e *exporter) serviceKey(name string) string { return cmp.Or(e.key("services", name), name) }

// reserve assigns a unique key to an object: its name without the stack prefix, if possible.
func (e *exporter) reserve(section, name string) string {
	if e.sections[section] == nil {
		e.sections[section] = make(mapping)
	}
	key := cmp.Or(slug(strings.TrimPrefix(name, e.prefix)), "unnamed")
	for e.sections[section][key] != nil {
		key += "-2"
	}
	e.keys[[2]string{section, name}], e.sections[section][key] = key, mapping{}
	return key
}

func (e *exporter) declare(section, name string, body mapping) {
	key := e.reserve(section, name)
	body["name"] = valueIf(name != e.prefix+key, name)
	e.sections[section][key] = explicit{body}
}

// refer returns the key of an object. If the object has no key yet, refer declares the object as external.
func (e *exporter) refer(section, name string) string {
	if e.key(section, name) == "" {
		key := e.reserve(section, name)
		e.sections[section][key] = mapping{"external": true, "name": valueIf(name != key, name)}
	}
	return e.key(section, name)
}

func (e *exporter) declareFile(s *clusterpb.FileSpec, content []byte) {
	body := mapping{"labels": userLabels(s.GetLabels()), "template_driver": valueIf(s.GetTemplate(), docker.TemplateDriver)}
	switch {
	case s.GetDriver() != "":
		body["driver"] = s.GetDriver()
	case s.GetKind() == file.Secret:
		e.refer("secrets", s.GetName())
		return
	case s.GetTree():
		path := slug(s.GetName())
		body["file"], body[extension], e.trees[path] = "./"+path, mapping{"tree": true}, content
	default:
		body["content"] = string(content)
	}
	e.declare(sectionOf(s.GetKind()), s.GetName(), body)
}

func (e *exporter) declareVolume(s *clusterpb.VolumeSpec, policy *clusterpb.VolumePolicy) {
	x, secrets := encode(policy), make(mapping)
	for _, option := range slices.Sorted(maps.Keys(policy.GetSecrets())) {
		secrets[option] = e.refer("secrets", policy.GetSecrets()[option])
	}
	x["secrets"] = secrets
	e.volumes[s.GetName()] = s
	e.declare("volumes", s.GetName(), mapping{"labels": userLabels(s.GetLabels()), "driver_opts": s.GetOptions(), extension: x})
}

func exportNetwork(n *clusterpb.NetworkSpec) mapping {
	pools := each(n.GetSubnets(), func(s *clusterpb.SubnetSpec) mapping {
		reserved := make(mapping)
		for address, name := range s.GetReserved() {
			reserved[name] = address
		}
		pool := reserved.cut(docker.Gateway)
		pool["subnet"], pool["ip_range"], pool["aux_addresses"] = s.GetSubnet(), s.GetRange(), reserved
		return pool
	})
	return mapping{
		"labels": userLabels(n.GetLabels()), "driver_opts": n.GetOptions(), "ipam": mapping{"config": pools},
		"internal": n.GetInternal(), "attachable": n.GetAttachable(), "enable_ipv4": n.Ipv4, "enable_ipv6": n.GetIpv6(),
		extension: mapping{"local": n.GetLocal()},
	}
}
