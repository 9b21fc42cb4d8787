package compose

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/muster/muster/convert/compose/model"
	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// setEnvironment merges the env_file and environment keys of v into the variables of c, and sorts them.
func setEnvironment(p *project, c *clusterpb.ContainerSpec, v value) {
	written := readVariables(p, v)
	env := types.NewMapping(c.GetEnv())
	// Add the variables of the "environment" key now, because env files may refer to them.
	maps.Copy(env, written)
	for _, item := range v.Get("env_file").Items() {
		if p.isolated && !get(item.Get("required"), flags.Bool) {
			item.Warnf("ignored: %v", model.ErrIsolated)
			continue
		}
		if !p.mayRead(item, "list the variables under environment") {
			continue
		}
		fromFile, err := readEnvFile(p, item, env)
		if optional := errors.Is(err, fs.ErrNotExist) && !get(item.Get("required"), flags.Bool); !optional && !p.canSkip(err) {
			check(item, err)
		}
		maps.Copy(env, fromFile)
		maps.Copy(env, written)
	}
	c.Env = slices.Sorted(slices.Values(env.Values()))
}

// readVariables reads the environment key of v.
func readVariables(p *project, v value) types.Mapping {
	written := make(types.Mapping)
	for _, pair := range v.Get("environment").Pairs() {
		if pair.IsSet() {
			written[pair.Key()] = pair.Verbatim()
		} else if s, ok := p.LookupEnv(pair.Key()); ok {
			written[pair.Key()] = s
		}
	}
	return written
}

func readEnvFile(p *project, v value, earlier types.Mapping) (map[string]string, error) {
	path := v.Get("path").Text()
	if get(v.Get("format"), oneOf("raw")) != "" {
		entries, err := flags.EnvFile(p.LookupEnv).Parse(p.Abs(path))
		if bad, ok := errors.AsType[flags.EnvLineError](err); bad.Binary {
			err = fmt.Errorf("%s:%d: must be text in UTF-8", path, bad.Line)
		} else if ok {
			err = fmt.Errorf("%s:%d: must be lines of NAME=VALUE; check its quotes and variables", path, bad.Line)
		}
		return types.NewMapping(entries), err
	}
	f, err := readDotEnv(p, path, earlier, model.QuoteRemedy+`, or read the file with "format: raw"`)
	for line := range strings.Lines(f.Text) {
		line = strings.TrimRight(strings.TrimLeft(line, " \t"), "\r\n")
		key, literal, found := strings.Cut(line, "=")
		if parsed, ok := f.Variables[key]; found && ok && parsed != literal {
			p.literalEnv[line] = true
		}
	}
	return f.Variables, err
}

// readDotEnv reads an env file. Its values may refer to the client's variables and to the variables in the "earlier"
// argument.
func readDotEnv(p *project, path string, earlier types.Mapping, remedy string) (model.EnvFile, error) {
	f, err := p.ReadEnvFile(p.Abs(path), path, func(name string) (string, bool) {
		if s, ok := p.LookupEnv(name); ok {
			return s, true
		}
		return earlier.Resolve(name)
	}, remedy)
	if f.InvalidLine != 0 {
		return model.EnvFile{}, fmt.Errorf("%s:%d: must be text in UTF-8", path, f.InvalidLine)
	}
	return f, err
}

func setLabels(p *project, c *clusterpb.ContainerSpec, v value) {
	labels := maps.Collect(maps.All(c.GetLabels()))
	for _, item := range v.Get("label_file").Items() {
		if !p.mayRead(item, "list the labels under labels") {
			continue
		}
		f, err := readDotEnv(p, item.Text(), labels, model.QuoteRemedy)
		if !p.canSkip(err) {
			check(item, err)
		}
		maps.Copy(labels, f.Variables)
	}
	maps.Copy(labels, p.labels(v.Get("labels")))
	c.Labels = labels
}
