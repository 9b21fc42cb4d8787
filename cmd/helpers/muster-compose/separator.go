package main

import (
	"errors"
	"fmt"
	"os"
	"strings"

	composecli "github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/muster/muster/internal/envsyntax"
	"github.com/muster/muster/internal/textfile"
)

// dotEnv collects the variables of .env or --env-file. Unlike Compose, it accepts separators: lines without a name.
type dotEnv struct {
	variables    types.Mapping
	hasSeparator bool
	// err is why a file could not be read. Without a separator, Compose reads the originals, and reports any error.
	err error
}

// read replaces [composecli.WithDotEnv].
func (e *dotEnv) read(options *composecli.ProjectOptions) error {
	defer silenceLog()()
	e.err = e.add(options)
	return e.err
}

func (e *dotEnv) add(options *composecli.ProjectOptions) error {
	variables := make(types.Mapping)
	for _, path := range options.EnvFiles {
		if path == os.DevNull {
			continue
		}
		if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
			return fmt.Errorf("%s is not a regular file", path)
		}
		content, err := textfile.Read(path)
		if err != nil {
			return err
		}
		if envsyntax.BlankNameless(string(content)) != string(content) {
			e.hasSeparator = true
		}
		if err := parseDotEnv(content, variables, options.Environment.Resolve); err != nil {
			return fmt.Errorf("failed to read %s: %w", path, err)
		}
	}
	options.Environment.Merge(variables)
	e.variables = e.variables.Clone().Merge(variables)
	return nil
}

// marshal returns an env file that sets the variables literally.
func (e *dotEnv) marshal() (content []byte) {
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, `$`, `$$`)
	for name, value := range e.variables {
		content = fmt.Appendf(content, "%s=\"%s\"\n", name, escape.Replace(value))
	}
	return content
}

// exportDotEnv calls Compose's function prepare, which exports the COMPOSE_ variables of the first env files.
func (p *project) exportDotEnv(prepare func() error) error {
	var env dotEnv
	original := p.envFiles.GetSlice()
	_, _ = composecli.NewProjectOptions(p.files.GetSlice(), composecli.WithWorkingDirectory(p.flag("project-directory")),
		composecli.WithOsEnv, composecli.WithEnvFiles(original...), env.read)
	if !env.hasSeparator {
		return prepare()
	}
	path, err := p.useVariables(&env)
	if err != nil {
		return err
	}
	err = prepare()
	_ = os.Remove(path) // on Linux, it has no name to remove
	return errors.Join(err, p.envFiles.Replace(original))
}

// removeSeparators replaces the project's env files if one has a separator.
func (p *project) removeSeparators() error {
	var env dotEnv
	_, _ = p.optionsWith(env.read) // Compose reports a missing compose file
	if !env.hasSeparator {
		return nil
	}
	_, err := p.useVariables(&env)
	return err
}

// useVariables selects a generated file with the variables as the only env file, and returns its path.
func (p *project) useVariables(env *dotEnv) (string, error) {
	if env.err != nil {
		return "", env.err
	}
	path, err := p.temp.writeSecret("*.env", env.marshal())
	if err != nil {
		return "", err
	}
	return path, p.envFiles.Replace([]string{path})
}
