// Package compose translates compose files into the objects of a stack, and back. It reads files on
// the client and never contacts a cluster. See DESIGN.md and docs/reference/compose.md.
package compose

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/muster/muster/convert/compose/keys"
	"github.com/muster/muster/convert/compose/model"
	"github.com/muster/muster/internal/task/stackplan"
	projectvolume "github.com/muster/muster/internal/volume/project"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/stack"
)

// Options specifies which files to load, and how. The top-level x-muster key can supply Files, EnvFiles, Profiles and
// BindHost.
type Options struct {
	// Name is the stack name. The default is the name of the Compose project, unless Isolated is set.
	Name string
	// Files are merged in order; "-" is Stdin. The default is $COMPOSE_FILE, or else
	// compose.yaml or docker-compose.yml in Dir or a parent, with its override file.
	Files []string
	Stdin io.Reader
	// Dir is the base directory for Files and EnvFiles. Empty means the working directory.
	Dir string
	// Environ holds the client's variables as KEY=VALUE. They override the variables from EnvFiles. EnvFiles
	// defaults to $COMPOSE_ENV_FILES, or else .env.
	Environ, EnvFiles []string
	// Profiles lists the active profiles; "*" activates all. The default is $COMPOSE_PROFILES.
	Profiles []string
	// BindHost mounts relative binds as host paths on the nodes instead of converting them to volumes and config trees.
	// With BindHost, as in docker compose, a bind in the short syntax creates its source if the source is missing.
	BindHost bool
	// BindConfig converts relative binds even if x-muster.bind is host.
	BindConfig bool
	// SkipInterpolation leaves variables unexpanded. It is intended for [Config].
	SkipInterpolation bool
	// Isolated loads the file in Stdin with the variables in Environ, and accesses nothing else on this host. Keys that
	// refer to local files are errors, and Files and EnvFiles must be empty. A server must set Isolated when it
	// loads a compose file that a user submitted.
	Isolated bool
}

// Stack is the result of translating compose files.
type Stack struct {
	Objects *clusterpb.ObjectSet
	// Built maps the full name of each service with a build section to its image. Load does not build the images,
	// so the caller must check that they exist.
	Built map[string]string
	// Builds maps the same names to a key that is equal for the services with one build context and Dockerfile.
	Builds map[string]string
	// Exposed maps the full name of each service with an expose section to the lowest TCP port in it.
	Exposed map[string]uint32
	// LiteralEnv is a set of KEY=VALUE lines from env files. A line is included if parsing changes its VALUE.
	// "docker stack deploy" takes these lines literally. They can contain passwords.
	LiteralEnv map[string]bool
	// Warnings each start with a file name and line number.
	Warnings []string
	// UnmountedExternal lists the external volumes that no service mounts. They do not appear in
	// Objects.
	UnmountedExternal []string
	// Source has the compose files and the variables that they use, without confidential values. It may be nil.
	Source *clusterpb.StackSource
	// Options are those of the load, with the name and the values that the files supplied.
	Options Options
	// Inputs are the files and options that the load used.
	Inputs *clusterpb.StackInputs
	// ProjectVolumes maps the name of a volume to its name under "compose up", if that differs.
	ProjectVolumes map[string]string

	// declarations maps each object and port to its location in the compose files. The keys are the names in the
	// managers' messages, such as "service shop_web" or "port 80/tcp".
	declarations map[string]value
}

// Load translates compose files. The result is deterministic. The error joins one invalid argument
// error per problem, each starting with its file and line.
func Load(ctx context.Context, o Options) (*Stack, error) {
	if err := stack.ValidateName(o.Name); err != nil && (o.Name != "" || o.Isolated) {
		return nil, err
	}
	m, err := load(ctx, o, stack.MaxObjects)
	if err != nil {
		return nil, err
	}
	used := m.Options()
	o.Files, o.EnvFiles, o.Profiles, o.BindHost = used.Files, used.EnvFiles, used.Profiles, used.BindHost
	o.Name = cmp.Or(o.Name, m.ProjectName())
	if err := stack.ValidateName(o.Name); err != nil {
		return nil, fmt.Errorf(`%w; specify the stack's name, or set "name" in the compose file`, err)
	}
	p := newProject(m, o)
	p.keepSecret, p.deploy = stackplan.KeepSecretOf(ctx), projectvolume.DeployOf(ctx)
	p.useScopedImages = stackplan.ScopedImagesOf(ctx)
	s := p.translate()
	if err := m.Err(); err != nil {
		return nil, err
	}
	s.Source = sourceOf(p, s.Objects, o)
	s.Options, s.Inputs, s.ProjectVolumes = o, m.Inputs(), projectVolumes(p)
	if p.bindHost {
		s.Inputs.BindHost = new(true)
	}
	return s, nil
}

// anyStack is the stack name in the messages of [Config].
const anyStack = "STACK"

// Config merges compose files into a single file that can be used in place of the first input file. It validates
// like [Load], but allows two things to be missing: the content of secrets, and the files that services refer to.
// With SkipInterpolation it validates only the keys.
func Config(ctx context.Context, o Options) (merged []byte, warnings []string, err error) {
	m, err := load(ctx, o, 0)
	if err != nil {
		return nil, nil, err
	}
	if !o.SkipInterpolation {
		p := newProject(m, Options{Name: cmp.Or(o.Name, anyStack), BindHost: true})
		p.checkOnly = true
		p.translate()
	}
	if err := m.Err(); err != nil {
		return nil, nil, err
	}
	merged, err = m.YAML()
	return merged, m.Warnings(), err
}

func load(ctx context.Context, o Options, maxObjects int) (*model.Model, error) {
	m, err := model.Load(ctx, model.Options{
		Name: o.Name, Dir: o.Dir, Files: o.Files, Stdin: o.Stdin, Environ: o.Environ, EnvFiles: o.EnvFiles,
		Profiles: o.Profiles, SkipInterpolation: o.SkipInterpolation, BindHost: o.BindHost, BindConfig: o.BindConfig,
		MaxObjects: maxObjects, Isolated: o.Isolated,
	})
	if err == nil {
		keys.Check(m)
	}
	return m, err
}
