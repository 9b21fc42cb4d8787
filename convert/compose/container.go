package compose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/spec"
)

// setContainer applies the keys that services, jobs and pre_start steps have in common. Existing
// values in c are kept unless v overrides them.
func setContainer(p *project, c *clusterpb.ContainerSpec, v value) {
	set(&c.Image, v.Get("image"), flags.Image)
	if scoped, ok := p.scopedImages[strings.TrimSuffix(c.GetImage(), ":latest")]; ok { // also another service's build
		c.Image = scoped
	}
	if entrypoint := v.Get("entrypoint"); entrypoint.IsSet() {
		if c.Command = readWords(entrypoint); len(c.GetCommand()) == 0 {
			c.Command = []string{""} // clears the image's entrypoint
		}
	}
	if args := v.Get("command"); args.IsSet() {
		c.Args = readWords(args)
	}
	set(&c.Dir, v.Get("working_dir"), flags.Text)
	set(&c.User, v.Get("user"), flags.Text)
	c.User = withoutEmptyGroup(c.GetUser())
	include(&c.Groups, v.Get("group_add"), flags.Name)
	setOptional(&c.Init, v.Get("init"), flags.Bool)
	set(&c.ReadOnly, v.Get("read_only"), flags.Bool)
	set(&c.StopSignal, v.Get("stop_signal"), flags.Signal)
	set(&c.StopGracePeriod, v.Get("stop_grace_period"), flags.Duration)
	c.Health = readCheck(v.Get("healthcheck"), v.Get(extension, "healthcheck"))
	c.Readiness = readCheck(v.Get(extension, "readiness"))
	c.Startup = readCheck(v.Get(extension, "startup"))
	c.PostStart, c.PreStop = readLifecycleHook(p, v, "post_start"), readLifecycleHook(p, v, "pre_stop")
	setEnvironment(p, c, v)
	setLabels(p, c, v)
	setSecurity(p, c, v)
	setResources(c, v)
	addFiles(p, c, v, file.Secret)
	addFiles(p, c, v, file.Config)
	addMounts(p, c, v)
}

// withoutEmptyGroup converts what remains of "${UID}:${GID}" if variables are unset. As in Docker, ":" is root.
func withoutEmptyGroup(user string) string {
	if account, ok := strings.CutSuffix(user, ":"); ok && !strings.Contains(account, ":") {
		return cmp.Or(account, "0")
	}
	return user
}

func readWords(v value) []string {
	if v.IsList() {
		return v.Texts()
	}
	return get(v, flags.Words)
}

// readCheck merges the mappings that describe one check.
func readCheck(parts ...value) *clusterpb.HealthCheck {
	h := decode(&clusterpb.HealthCheck{}, parts...)
	for _, v := range parts {
		if get(v.Get("disable"), flags.Bool) {
			return &clusterpb.HealthCheck{Test: []string{"NONE"}}
		}
		if test := v.Get("test"); test.IsString() {
			h.Test = []string{"CMD-SHELL", test.Text()}
		}
	}
	return orNil(h)
}

func setSecurity(p *project, c *clusterpb.ContainerSpec, v value) {
	set(&c.Privileged, v.Get("privileged"), flags.Bool)
	include(&c.CapAdd, v.Get("cap_add"), flags.Capability)
	include(&c.CapDrop, v.Get("cap_drop"), flags.Capability)
	// As in Docker, cap_add takes precedence.
	c.CapDrop = slices.DeleteFunc(c.GetCapDrop(), func(name string) bool { return slices.Contains(c.GetCapAdd(), name) })
	for _, item := range v.Get("security_opt").Items() {
		option, isFile := withProfilePath(p, item.Text())
		if !isFile || !p.checkOnly && p.mayRead(item, "put the profile's JSON into x-muster.seccomp") {
			flags.SetSecurityOpt(c, parse(item, flags.SecurityOpt, option))
		}
	}
	set(&c.Seccomp, v.Get(extension, "seccomp"), flags.Text)
	for _, limit := range v.Get("ulimits").Entries() {
		soft, hard := limit, limit
		if limit.IsMapping() {
			soft, hard = limit.Get("soft"), limit.Get("hard")
		}
		written := fmt.Sprintf("%s=%s:%s", limit.Key(), soft.Text(), hard.Text())
		replace(&c.Ulimits, parse(limit, flags.Ulimit, written), (*clusterpb.Ulimit).GetName)
	}
}

// withProfilePath makes the path in a seccomp option absolute, and reports whether there is one.
func withProfilePath(p *project, option string) (_ string, isFile bool) {
	for _, prefix := range []string{"seccomp=", "seccomp:"} {
		if path, ok := strings.CutPrefix(option, prefix); ok && path != spec.Unconfined && path != "builtin" {
			return "seccomp=" + p.Abs(path), true
		}
	}
	return option, false
}
