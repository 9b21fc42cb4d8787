package compose

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"slices"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/muster/muster/cli/compose/model"
	"github.com/muster/muster/cli/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func setEnvironment(p *project, c *clusterpb.ContainerSpec, v value) {
	written := make(types.Mapping)
	for _, pair := range v.Get("environment").Pairs() {
		if pair.IsSet() {
			written[pair.Key()] = pair.Text()
		} else if s, ok := p.LookupEnv(pair.Key()); ok {
			written[pair.Key()] = s
		}
	}
	env := types.NewMapping(c.GetEnv())
	maps.Copy(env, written) // files may refer to these
	for _, item := range v.Get("env_file").Items() {
		fromFile, err := readEnvFile(p, item, env)
		if !errors.Is(err, fs.ErrNotExist) || get(item.Get("required"), flags.Bool) {
			check(item, err)
		}
		maps.Copy(env, fromFile)
		maps.Copy(env, written)
	}
	c.Env = slices.Sorted(slices.Values(env.Values()))
}

func readEnvFile(p *project, v value, earlier types.Mapping) (map[string]string, error) {
	path := v.Get("path").Text()
	if get(v.Get("format"), oneOf("raw")) == "" {
		return readDotEnv(p, path, earlier)
	}
	entries, err := flags.EnvFile(p.LookupEnv).Parse(p.Abs(path))
	return types.NewMapping(entries), err
}

// readDotEnv reads a file whose values may refer to the client's variables and to earlier ones.
func readDotEnv(p *project, path string, earlier types.Mapping) (map[string]string, error) {
	content, err := model.ReadFile(p.Abs(path))
	if err != nil {
		return nil, err
	}
	variables, err := dotenv.ParseWithLookup(bytes.NewReader(content), func(name string) (string, bool) {
		if s, ok := p.LookupEnv(name); ok {
			return s, true
		}
		return earlier.Resolve(name)
	})
	if err != nil {
		return nil, model.EnvFileError(path, err)
	}
	return variables, nil
}

func setLabels(p *project, c *clusterpb.ContainerSpec, v value) {
	labels := maps.Collect(maps.All(c.GetLabels()))
	for _, item := range v.Get("label_file").Items() {
		fromFile, err := readDotEnv(p, item.Text(), labels)
		check(item, err)
		maps.Copy(labels, fromFile)
	}
	maps.Copy(labels, p.labels(v.Get("labels")))
	c.Labels = labels
}
