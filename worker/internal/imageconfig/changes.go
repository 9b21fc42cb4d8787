// Package imageconfig applies Dockerfile instructions to an image's configuration, for commit and import.
package imageconfig

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	"github.com/moby/sys/signal"

	"github.com/muster/muster/internal/duration"
	"github.com/muster/muster/internal/text"
)

// Apply returns a configuration with the changes applied. Each change has one or more lines of CMD,
// ENTRYPOINT, ENV, EXPOSE, HEALTHCHECK, LABEL, ONBUILD, STOPSIGNAL, USER, VOLUME or WORKDIR. Apply does not
// modify its argument. The error is an InvalidArgument.
func Apply(config dockerspec.DockerOCIImageConfig, changes []string) (dockerspec.DockerOCIImageConfig, error) {
	e := editor{DockerOCIImageConfig: config}
	e.Env, e.OnBuild = slices.Clone(e.Env), slices.Clone(e.OnBuild)
	e.Labels, e.Volumes, e.ExposedPorts = maps.Clone(e.Labels), maps.Clone(e.Volumes), maps.Clone(e.ExposedPorts)
	for line := range strings.Lines(strings.ReplaceAll(strings.Join(changes, "\n"), "\\\n", "")) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		if err := e.apply(cutWord(line)); err != nil {
			return config, fmt.Errorf("change %s: %w: %w", text.Quote(line), err, errdefs.ErrInvalidArgument)
		}
	}
	return e.DockerOCIImageConfig, nil
}

type editor struct {
	dockerspec.DockerOCIImageConfig
	// cmdSet is true after a CMD. An ENTRYPOINT clears the command only if cmdSet is false, which means that the
	// command was inherited.
	cmdSet bool
}

func (e *editor) apply(instruction, args string) error {
	apply, ok := map[string]func(string) error{
		"CMD": e.cmd, "ENTRYPOINT": e.entrypoint, "ENV": e.env, "EXPOSE": e.expose, "HEALTHCHECK": e.healthcheck, "LABEL": e.label,
		"ONBUILD": e.onBuild, "STOPSIGNAL": e.stopSignal, "USER": e.user, "VOLUME": e.volume, "WORKDIR": e.workdir,
	}[strings.ToUpper(instruction)]
	switch {
	case !ok:
		return fmt.Errorf("%s is not a valid change command: use CMD, ENTRYPOINT, ENV, EXPOSE, HEALTHCHECK, LABEL, ONBUILD, STOPSIGNAL, USER, VOLUME or WORKDIR",
			text.Quote(instruction))
	case args == "":
		return errors.New("an argument is required")
	}
	return apply(args)
}

func (e *editor) cmd(args string) error {
	e.Cmd, e.cmdSet = e.command(args), true
	return nil
}

func (e *editor) entrypoint(args string) error {
	if e.Entrypoint = e.command(args); !e.cmdSet {
		e.Cmd = nil
	}
	return nil
}

// command parses the exec form or the shell form.
func (e *editor) command(args string) []string {
	if list, ok := jsonList(args); ok {
		return list
	}
	if len(e.Shell) > 0 {
		return append(slices.Clone(e.Shell), args)
	}
	return []string{"/bin/sh", "-c", args}
}

func jsonList(args string) (list []string, ok bool) {
	ok = strings.HasPrefix(args, "[") && json.Unmarshal([]byte(args), &list) == nil
	return list, ok
}

func (e *editor) env(args string) error {
	return e.pairs(args, func(key, value string) {
		if i := slices.IndexFunc(e.Env, func(v string) bool { return strings.HasPrefix(v, key+"=") }); i >= 0 {
			e.Env[i] = key + "=" + value
		} else {
			e.Env = append(e.Env, key+"="+value)
		}
	})
}

func (e *editor) label(args string) error {
	return e.pairs(args, func(key, value string) { put(&e.Labels, key, value) })
}

// pairs parses "KEY=VALUE..." or the older "KEY VALUE".
func (e *editor) pairs(args string, set func(key, value string)) error {
	words, err := expand(args, e.Env, true)
	if key, value := cutWord(args); err == nil && !strings.Contains(key, "=") && value != "" && !strings.ContainsAny(key, `"'`) {
		value, err = e.word(value)
		words = []string{key + "=" + value}
	}
	if err != nil {
		return err
	}
	for _, word := range words {
		key, value, ok := strings.Cut(word, "=")
		if !ok || key == "" {
			return fmt.Errorf("%s must be KEY=VALUE", text.Quote(word))
		}
		set(key, value)
	}
	return nil
}

func (e *editor) expose(args string) error {
	words, err := expand(args, e.Env, true)
	for _, word := range words {
		ports, protocol, ok := strings.Cut(strings.ToLower(word), "/")
		if !ok {
			protocol = "tcp"
		}
		from, to, ok := strings.Cut(ports, "-")
		if !ok {
			to = from
		}
		first, errFirst := strconv.ParseUint(from, 10, 16)
		last, errLast := strconv.ParseUint(to, 10, 16)
		if errFirst != nil || errLast != nil || first > last || !slices.Contains([]string{"tcp", "udp", "sctp"}, protocol) {
			return fmt.Errorf("port %s must be PORT[-PORT][/tcp|udp|sctp]", text.Quote(word))
		}
		for port := first; port <= last; port++ {
			put(&e.ExposedPorts, fmt.Sprintf("%d/%s", port, protocol), struct{}{})
		}
	}
	return err
}

func (e *editor) volume(args string) (err error) {
	paths, isJSON := jsonList(args)
	if !isJSON {
		paths, err = expand(args, e.Env, true)
	}
	for _, p := range paths {
		if isJSON {
			p, err = e.word(p)
		}
		if err != nil {
			return err
		}
		if p == "" {
			return errors.New("a volume's path must not be empty")
		}
		put(&e.Volumes, p, struct{}{})
	}
	return err
}

func (e *editor) user(args string) (err error) {
	e.User, err = e.word(args)
	return err
}

func (e *editor) workdir(args string) error {
	dir, err := e.word(args)
	if path.IsAbs(dir) {
		e.WorkingDir = ""
	}
	e.WorkingDir = path.Join("/", e.WorkingDir, dir)
	return err
}

func (e *editor) stopSignal(args string) (err error) {
	if e.StopSignal, err = e.word(args); err == nil {
		_, err = signal.ParseSignal(e.StopSignal)
	}
	return err
}

func (e *editor) onBuild(args string) error {
	if trigger, _ := cutWord(strings.ToUpper(args)); slices.Contains([]string{"ONBUILD", "FROM", "MAINTAINER"}, trigger) {
		return fmt.Errorf("%s is not allowed as an ONBUILD trigger", trigger)
	}
	e.OnBuild = append(e.OnBuild, args)
	return nil
}

func (e *editor) healthcheck(args string) error {
	e.Healthcheck = &dockerspec.HealthcheckConfig{}
	word, rest := cutWord(args)
	for ; strings.HasPrefix(word, "--"); word, rest = cutWord(rest) {
		if err := healthOption(e.Healthcheck, word); err != nil {
			return err
		}
	}
	switch list, isJSON := jsonList(rest); {
	case strings.EqualFold(args, "NONE"):
		e.Healthcheck.Test = []string{"NONE"}
	case !strings.EqualFold(word, "CMD") || rest == "" || isJSON && len(list) == 0:
		return errors.New("must be HEALTHCHECK NONE or HEALTHCHECK [OPTIONS] CMD COMMAND")
	case isJSON:
		e.Healthcheck.Test = append([]string{"CMD"}, list...)
	default:
		e.Healthcheck.Test = []string{"CMD-SHELL", rest}
	}
	return nil
}

func healthOption(h *dockerspec.HealthcheckConfig, option string) (err error) {
	name, value, _ := strings.Cut(option, "=")
	if name == "--retries" {
		if h.Retries, err = strconv.Atoi(value); err != nil || h.Retries < 0 {
			return errors.New("--retries must be 0 or more")
		}
		return nil
	}
	d, ok := map[string]*time.Duration{
		"--interval": &h.Interval, "--timeout": &h.Timeout, "--start-period": &h.StartPeriod, "--start-interval": &h.StartInterval,
	}[name]
	if !ok {
		return fmt.Errorf("unknown option %s: use --interval, --timeout, --start-period, --start-interval or --retries", text.Quote(name))
	}
	if *d, err = duration.Parse(value); err != nil || *d != 0 && *d < time.Millisecond {
		return fmt.Errorf("%s must be 0 or a duration of at least 1ms", name)
	}
	return nil
}

// word expands args without splitting them.
func (e *editor) word(args string) (string, error) {
	words, err := expand(args, e.Env, false)
	return strings.Join(words, ""), err
}

func cutWord(s string) (word, rest string) {
	if i := strings.IndexAny(s, " \t"); i >= 0 {
		return s[:i], strings.TrimSpace(s[i:])
	}
	return s, ""
}

func put[V any](m *map[string]V, key string, value V) {
	if *m == nil {
		*m = make(map[string]V)
	}
	(*m)[key] = value
}
