// Package compose translates compose files into the objects of a stack, and back. It
// reads the client's files and asks no cluster. See DESIGN.md and docs/compose.md.
package compose

import (
	"context"
	"io"

	"github.com/muster/muster/cli/compose/keys"
	"github.com/muster/muster/cli/compose/model"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/stack"
)

// Options say which files to load, and how.
type Options struct {
	// Name is the stack's. [Config] needs none.
	Name string
	// Files are merged in order; "-" is Stdin. The default is $COMPOSE_FILE, or else
	// compose.yaml or docker-compose.yml in Dir or a parent, with its override file.
	Files []string
	Stdin io.Reader
	// Dir is what Files and EnvFiles are relative to; the working directory if empty.
	Dir string
	// Environ has the client's variables as KEY=VALUE. They override those of EnvFiles,
	// whose default is $COMPOSE_ENV_FILES, or else .env.
	Environ, EnvFiles []string
	// Profiles are the active ones; "*" is all. The default is $COMPOSE_PROFILES.
	Profiles []string
	// BindHost makes relative binds paths of the nodes, and not config trees.
	BindHost bool
	// SkipInterpolation leaves variables as they are written. It is for [Config].
	SkipInterpolation bool
}

// Stack is what compose files declare.
type Stack struct {
	Objects *clusterpb.ObjectSet
	// Built has the images of the services with a build section, by the services' full
	// names. Nothing builds them, so the caller has to check that they exist.
	Built map[string]string
	// LiteralEnv has the KEY=VALUE lines of env files whose parsed value is not VALUE.
	// "docker stack deploy" takes these lines literally. They can contain passwords.
	LiteralEnv map[string]bool
	// Warnings begin with a file and a line.
	Warnings []string
	// UnmountedExternal are the names of the external volumes that no service mounts, of
	// which Objects has no trace.
	UnmountedExternal []string
}

// Load translates compose files. Equal input gives equal objects. The error joins one
// invalid argument for each problem, which begins with its file and line.
func Load(ctx context.Context, o Options) (*Stack, error) {
	if err := stack.ValidateName(o.Name); err != nil {
		return nil, err
	}
	m, err := load(ctx, o)
	if err != nil {
		return nil, err
	}
	s := translate(m, o)
	if err := m.Err(); err != nil {
		return nil, err
	}
	return s, nil
}

// Config merges compose files into one that can stand in the place of the first. It
// checks their keys as [Load] does, but requires none of the files that services need.
// It returns the warnings for the env files that exist.
func Config(ctx context.Context, o Options) (merged []byte, warnings []string, err error) {
	m, err := load(ctx, o)
	if err != nil {
		return nil, nil, err
	}
	if err := m.Err(); err != nil {
		return nil, nil, err
	}
	if !o.SkipInterpolation {
		for _, v := range m.Workloads() {
			readEnvironment(&project{Model: m, literalEnv: make(map[string]bool)}, nil, v, func(value, error) {})
		}
	}
	merged, err = m.YAML()
	return merged, m.Warnings(), err
}

func load(ctx context.Context, o Options) (*model.Model, error) {
	m, err := model.Load(ctx, model.Options{
		Name: o.Name, Dir: o.Dir, Files: o.Files, Stdin: o.Stdin, Environ: o.Environ, EnvFiles: o.EnvFiles,
		Profiles: o.Profiles, SkipInterpolation: o.SkipInterpolation,
	})
	if err == nil {
		keys.Check(m)
	}
	return m, err
}
