// Package model loads compose files with compose-go and presents the merged result as a tree of
// values. Each value can report a problem at its file and line.
package model

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/paths"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/containerd/log"

	"github.com/muster/muster/internal/homepath"
	"github.com/muster/muster/internal/textfile"
	"github.com/muster/muster/internal/volume/project"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Options specifies the input to load. See compose.Options for the fields.
type Options struct {
	Name, Dir                          string
	Files, EnvFiles, Environ, Profiles []string
	Stdin                              io.Reader
	SkipInterpolation                  bool
	// BindHost keeps the create_host_path option, which is implied by a bind in the short syntax.
	BindHost bool
	// BindConfig overrides "bind: host" in the files.
	BindConfig bool
	// MaxObjects is the object limit, or 0 for none. Files that clearly exceed it are rejected before the slow merge.
	MaxObjects int
	// Isolated loads only Stdin and Environ, and accesses no file.
	Isolated bool
}

// Model is the merged content of compose files, mostly in the long syntax. Paths that
// were relative are now relative to the first file. It is not safe for concurrent use.
type Model struct {
	options   Options
	details   types.ConfigDetails
	root      map[string]any
	sources   *sources
	originals []*clusterpb.SourceFile
	// envFiles are the paths of the files that supplied variables.
	envFiles []string
	// named are the paths of the inputs as the user wrote them.
	named []string
	// explicit are the variables that do not come from .env.
	explicit    types.Mapping
	projectName string
	// undeployed are the values that a deploy does not send; see IsUndeployed.
	undeployed []Value
	report
}

// Load merges the files, interpolates variables and removes inactive profiles. It fails only if no model can be
// built. Other problems are collected for [Model.Err], so that the caller can add its own findings and report all
// problems together.
func Load(ctx context.Context, o Options) (*Model, error) {
	// Silence compose-go. compose-go writes to the global logger, and containerd's log package sets the level of
	// that logger.
	if err := log.SetLevel("fatal"); err != nil {
		return nil, err
	}
	var err error
	if o.Dir, err = filepath.Abs(o.Dir); err != nil {
		return nil, err
	}
	m := &Model{options: o, report: report{dir: o.Dir}}
	if err = cmp.Or(m.read(), m.rejectManifests()); err != nil {
		return nil, err
	}
	m.sources = &sources{details: m.details, isolated: o.Isolated}
	if o.Isolated {
		if err = m.checkDocuments(); err != nil {
			return nil, err
		}
	}
	m.rejectAliasCycles()
	for _, at := range m.sources.notUTF8 {
		m.fail(at, textfile.ErrEncoding.Error())
	}
	if m.Failures() > 0 {
		return nil, m.Err()
	}
	if err = cmp.Or(m.checkObjectCount(), m.sources.checkExpandedSize()); err != nil {
		return nil, err
	}
	m.projectName = m.findProjectName()
	m.options.Name = cmp.Or(o.Name, m.projectName)
	variables := make(substitutions)
	if m.root, err = m.merge(ctx, variables); err != nil {
		// Schema validation reports only one error. Skip that validation so that the caller can find all errors.
		m.root, _ = m.merge(ctx, variables, loader.WithSkipValidation)
	}
	m.sources = &sources{details: m.details, variables: variables, isolated: o.Isolated, deadline: locateDeadline(ctx, o)}
	if o.Isolated {
		m.rejectOtherFiles(err)
	}
	m.reportVariables(variables)
	if err != nil {
		m.explain(err)
	}
	if m.root == nil {
		return nil, m.Err()
	}
	m.checkIncludes()
	m.applySettings()
	m.selectProfiles()
	m.keepBindHost(project.DeployOf(ctx))
	m.undoMountGuesses()
	return m, nil
}

func (m *Model) read() (err error) {
	if !m.options.Isolated {
		return m.readInput()
	}
	m.details, err = readIsolated(m.options)
	m.explicit = m.details.Environment
	m.decodeFiles()
	return err
}

func (m *Model) checkIncludes() {
	for _, f := range m.details.ConfigFiles {
		if bytes.Contains(f.Content, []byte("include")) { // avoids reparsing files without includes
			m.sources.index()
			m.checkIncludedEnvFiles(m.sources.files[f.Filename], nil, m.details.WorkingDir, m.details.Environment)
		}
	}
}

func (m *Model) merge(ctx context.Context, variables substitutions, more ...func(*loader.Options)) (root map[string]any, err error) {
	defer func() {
		// compose-go can panic, because it makes type assertions on some values before validating them.
		if p := recover(); p != nil {
			root, err = nil, fmt.Errorf("a value has the wrong type: %v", p)
		}
	}()
	return loader.LoadModelWithContext(ctx, m.details, append(more, func(o *loader.Options) {
		o.SetProjectName(cmp.Or(loader.NormalizeProjectName(m.options.Name), "stack"), m.options.Name != "")
		o.ResolvePaths = false     // relative and absolute binds are handled differently
		o.SkipNormalization = true // normalization adds keys that the user has not written
		o.SkipInterpolation = m.options.SkipInterpolation
		o.Interpolate.Substitute = variables.substitute
		o.Interpolate.TypeCastMapping = withMountCasts(o.Interpolate.TypeCastMapping)
		if m.options.Isolated {
			o.SkipInclude, o.ResourceLoaders = true, []loader.ResourceLoader{noFiles{}}
		}
	})...)
}

// Root returns the top-level mapping.
func (m *Model) Root() Value { return Value{model: m, raw: m.root} }

// Workloads returns the services and then the jobs.
func (m *Model) Workloads() []Value {
	return append(m.Root().Get("services").Entries(), m.Root().Get("jobs").Entries()...)
}

// LookupEnv looks up a variable in the client's environment and env files.
func (m *Model) LookupEnv(name string) (string, bool) { return m.details.LookupEnv(name) }

// Abs returns the absolute form of a path in the model.
func (m *Model) Abs(path string) string {
	return join(m.details.WorkingDir, paths.ExpandUser(homepath.Rewrite(path)))
}

func join(dir, path string) string {
	// Also check for a leading slash. On a Windows client, filepath.IsAbs is false for a node's absolute path such as
	// /data.
	if filepath.IsAbs(path) || strings.HasPrefix(path, "/") {
		return path
	}
	return filepath.Join(dir, path)
}
