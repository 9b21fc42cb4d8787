package main

import (
	"cmp"
	"encoding/json"
	"net/netip"
	"net/url"
	"strconv"
	"strings"

	"github.com/containerd/platforms"
	controlapi "github.com/moby/buildkit/api/services/control"
	"github.com/moby/buildkit/client"
	"github.com/moby/buildkit/identity"
	"github.com/moby/buildkit/util/entitlements"
	"github.com/moby/moby/api/types/container"

	"github.com/muster/muster/gateway/docker/rest"
)

// Values of the "remote" parameter that are not URLs.
const (
	// remoteSession selects the directories that the client's session serves.
	remoteSession = "client-session"
	// remoteUpload selects the body of a second request, whose build ID has this prefix.
	remoteUpload = "upload-request"
)

// options are the parameters of POST /build.
type options struct {
	solve *controlapi.SolveRequest
	// classic selects the output of Docker's classic builder instead of BuildKit's trace.
	classic, quiet bool
	remote         string
	tags           []string
}

// parseOptions converts the query. It ignores rm and forcerm, because BuildKit never keeps a step's container.
func parseOptions(query url.Values, gateway netip.Addr) (*options, error) {
	c := &rest.Call{Query: query}
	version, isolation := cmp.Or(query.Get("version"), "1"), cmp.Or(query.Get("isolation"), "default")
	switch {
	case version != "1" && version != "2":
		return nil, rest.Invalidf("invalid version %q: use 1 or 2", version)
	case c.Bool("squash"):
		return nil, rest.Invalidf("squash is only supported with experimental mode")
	case query.Has("securityopt"):
		return nil, rest.Invalidf("security options are not supported on linux")
	case !strings.EqualFold(isolation, "default"):
		return nil, rest.Invalidf("unsupported isolation: %q", isolation)
	}
	attrs := map[string]string{"image-resolve-mode": "local"}
	o := &options{
		solve: &controlapi.SolveRequest{
			Ref: identity.NewID(), Frontend: dockerfileFrontend, FrontendAttrs: attrs, Session: query.Get("session"), Cache: &controlapi.CacheOptions{},
		},
		classic: version == "1", quiet: c.Bool("q"), remote: query.Get("remote"),
	}
	if o.classic {
		attrs[classicVolumes] = "true"
	}
	if c.Bool("pull") {
		attrs["image-resolve-mode"] = "pull"
	}
	if c.Bool("nocache") {
		attrs["no-cache"] = ""
	}
	for param, attr := range map[string]string{"dockerfile": "filename", "target": "target", "platform": "platform", "cgroupparent": "cgroup-parent"} {
		if value := query.Get(param); value != "" && value != "." {
			attrs[attr] = value
		}
	}
	if platform := attrs["platform"]; platform != "" {
		if _, err := platforms.Parse(platform); err != nil {
			return nil, rest.Invalidf("invalid platform: %v", err)
		}
	}
	return o, cmp.Or(o.addResources(c), o.addArguments(query), o.addNetwork(query, gateway), o.addOutputs(query))
}

// addResources converts the limits of RUN steps. Clients send 0 for a limit that is not set.
func (o *options) addResources(c *rest.Call) error {
	attrs := o.solve.FrontendAttrs
	for param, attr := range map[string]string{
		"memory": "memory", "memswap": "memswap", "cpushares": "cpushares", "cpuperiod": "cpuperiod", "cpuquota": "cpuquota", "shmsize": "shm-size",
	} {
		if n, err := c.Int(param, 0); err != nil {
			return err
		} else if n != 0 {
			attrs[attr] = strconv.Itoa(n)
		}
	}
	attrs["cpusetcpus"], attrs["cpusetmems"] = c.Query.Get("cpusetcpus"), c.Query.Get("cpusetmems")
	ulimits, err := decodeParam[[]container.Ulimit](c.Query, "ulimits")
	var list []string
	for _, u := range ulimits {
		list = append(list, u.String())
	}
	attrs["ulimit"] = strings.Join(list, ",")
	return err
}

// addArguments converts build arguments, labels and cache sources.
func (o *options) addArguments(query url.Values) error {
	attrs := o.solve.FrontendAttrs
	args, errArgs := decodeParam[map[string]*string](query, "buildargs")
	for name, value := range args {
		if value != nil { // nil means that the variable was not set in the client's environment
			attrs["build-arg:"+name] = *value
		}
	}
	if inline, _ := strconv.ParseBool(attrs["build-arg:BUILDKIT_INLINE_CACHE"]); inline {
		o.solve.Cache.Exports = []*controlapi.CacheOptionsEntry{{Type: "inline"}}
	}
	labels, errLabels := decodeParam[map[string]string](query, "labels")
	for name, value := range labels {
		attrs["label:"+name] = value
	}
	sources, errSources := decodeParam[[]string](query, "cachefrom")
	attrs["cache-from"] = strings.Join(sources, ",")
	return cmp.Or(errArgs, errLabels, errSources)
}

// addNetwork converts the network mode and the additional hosts.
func (o *options) addNetwork(query url.Values, gateway netip.Addr) error {
	var hosts []string
	switch mode := query.Get("networkmode"); mode {
	case "", "default", "bridge":
	case "host":
		o.solve.Entitlements = []string{entitlements.EntitlementNetworkHost.String()}
		fallthrough
	case "none":
		o.solve.FrontendAttrs["force-network-mode"] = mode
	default:
		if !o.classic || strings.HasPrefix(mode, "container:") {
			return rest.Invalidf("network mode %q not supported by buildkit: use default, host or none", mode)
		}
		hosts = append(hosts, networkHost(mode))
	}
	for _, entry := range query["extrahosts"] {
		name, written, ok := strings.Cut(entry, "=")
		if !ok {
			name, written, _ = strings.Cut(entry, ":")
		}
		addr, err := netip.ParseAddr(strings.Trim(written, "[]"))
		if written == "host-gateway" && gateway.IsValid() {
			addr, err = gateway, nil
		}
		if err != nil || name == "" {
			return rest.Invalidf("invalid extra host %q: use NAME:IP or NAME:host-gateway", entry)
		}
		hosts = append(hosts, name+"="+addr.String())
	}
	o.solve.FrontendAttrs["add-hosts"] = strings.Join(hosts, ",")
	return nil
}

// addOutputs converts the tags and the exporters.
func (o *options) addOutputs(query url.Values) (err error) {
	if o.tags, err = parseNames(strings.Join(query["t"], ","), false); err != nil {
		return err
	}
	outputs, err := decodeParam[[]struct {
		Type  string
		Attrs map[string]string
	}](query, "outputs")
	if len(outputs) == 0 {
		o.solve.Exporters = []*controlapi.Exporter{{Type: exporterMoby}}
	}
	for _, output := range outputs {
		if output.Type != "cacheonly" {
			o.solve.Exporters = append(o.solve.Exporters, &controlapi.Exporter{Type: output.Type, Attrs: output.Attrs})
		}
	}
	for _, e := range o.solve.Exporters {
		if e.Attrs == nil {
			e.Attrs = make(map[string]string)
		}
		if len(o.tags) > 0 && e.Type != client.ExporterLocal && e.Type != client.ExporterTar {
			e.Attrs["name"] = strings.Join(o.tags, ",")
		}
		if o.classic && e.Type == exporterMoby {
			e.Attrs[classicDates] = datesCached
			if _, fresh := o.solve.FrontendAttrs["no-cache"]; fresh {
				e.Attrs[classicDates] = datesFresh
			}
		}
	}
	return err
}

// decodeParam decodes a JSON parameter. The error omits the value, which may be confidential.
func decodeParam[T any](query url.Values, name string) (value T, err error) {
	if written := query.Get(name); written != "" && json.Unmarshal([]byte(written), &value) != nil {
		return value, rest.Invalidf("invalid %s: not JSON of the expected form", name)
	}
	return value, nil
}
