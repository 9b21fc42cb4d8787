package model

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/muster/muster/cli/command"
)

const (
	stdinName   = "stdin"
	maxFileSize = 16 << 20
)

// readInput reads the compose files and the variables for them.
func readInput(o Options) (d types.ConfigDetails, err error) {
	files := o.Files
	if len(files) == 0 {
		files = defaultFiles(o.Dir)
	}
	if len(files) == 0 {
		return d, command.Misusef("there is no compose.yaml or docker-compose.yml in %s: name a file with --compose-file", o.Dir)
	}
	d.WorkingDir = filepath.Dir(join(o.Dir, files[0]))
	for i, name := range files {
		f := types.ConfigFile{Filename: join(o.Dir, name)}
		switch {
		case name != "-":
			f.Content, err = ReadFile(f.Filename)
		case slices.Contains(files[:i], name):
			err = errors.New("standard input can be read only once")
		default:
			f.Filename = stdinName
			f.Content, err = readBounded(stdinName, o.Stdin)
		}
		if err != nil {
			return d, command.Misusef("compose file: %w", err)
		}
		d.ConfigFiles = append(d.ConfigFiles, f)
	}
	d.Environment, err = readVariables(o, d.WorkingDir)
	return d, err
}

// defaultFiles returns the file that docker compose would take in dir, and its override.
func defaultFiles(dir string) []string {
	for _, name := range []string{"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"} {
		if isFile(join(dir, name)) {
			base, _, _ := strings.Cut(name, ".")
			return slices.DeleteFunc([]string{name, base + ".override.yml", base + ".override.yaml"},
				func(f string) bool { return !isFile(join(dir, f)) })
		}
	}
	return nil
}

func readVariables(o Options, projectDir string) (types.Mapping, error) {
	var files []string
	for _, name := range o.EnvFiles {
		files = append(files, join(o.Dir, name))
	}
	if dotEnv := join(projectDir, ".env"); files == nil && isFile(dotEnv) {
		files = []string{dotEnv}
	}
	environ := types.NewMapping(o.Environ)
	fromFiles, err := dotenv.GetEnvFromFile(environ, files)
	if err != nil {
		return nil, command.Misusef("%w", redact(err))
	}
	return environ.Merge(fromFiles), nil
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.IsDir()
}

// ReadFile is os.ReadFile for at most 16 MiB.
func ReadFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return readBounded(path, f)
}

func readBounded(name string, r io.Reader) ([]byte, error) {
	content, err := io.ReadAll(io.LimitReader(r, maxFileSize+1))
	if len(content) > maxFileSize {
		return nil, fmt.Errorf("%s is larger than %d MiB", name, maxFileSize>>20)
	}
	return content, err
}
