package main

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/docker/cli/pkg/kvfile"
	"github.com/spf13/pflag"

	"github.com/muster/muster/internal/envsyntax"
	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/textfile"
)

// variableName matches the names that an interpolation can refer to.
var variableName = lazyregexp.New(`^[A-Za-z_]\w*$`)

// earlierPrefix marks the lookup of a variable from an earlier file.
const earlierPrefix = "__muster_earlier_"

// parseDotEnv adds the variables of a file to vars, which holds those of earlier files. As in Compose, an interpolation
// prefers lookup, then the file's preceding lines, then vars. The library's parser accepts no initial variables, so
// they are assigned at the start of the first line, which keeps the line numbers in errors.
func parseDotEnv(content []byte, vars map[string]string, lookup dotenv.LookupFn) error {
	var earlier bytes.Buffer
	for name := range vars {
		if variableName.MatchString(name) {
			fmt.Fprintf(&earlier, `%s="${%s}" `, name, earlierPrefix+name)
		}
	}
	parsed, err := dotenv.UnmarshalWithLookup(earlier.String()+envsyntax.BlankNameless(string(content)), func(name string) (string, bool) {
		if original, ok := strings.CutPrefix(name, earlierPrefix); ok {
			return vars[original], true
		}
		return lookup(name)
	})
	maps.Copy(vars, parsed)
	return err
}

// decodeEnvFiles replaces Compose's parsers of env_file and label_file with parsers that decode the file first.
func decodeEnvFiles() {
	register := func(format string, parse func(content []byte, vars map[string]string, lookup dotenv.LookupFn) error) {
		dotenv.RegisterFormat(format, func(r io.Reader, name string, vars map[string]string, lookup func(string) (string, bool)) error {
			data, err := io.ReadAll(r)
			if err == nil {
				err = parse(textfile.Decode(data), vars, lookup)
			}
			if err != nil {
				return fmt.Errorf("failed to read %s: %w", name, err)
			}
			return nil
		})
	}
	register(dotenv.DotEnv, parseDotEnv)
	register("raw", func(content []byte, vars map[string]string, lookup dotenv.LookupFn) error {
		lines, err := kvfile.ParseFromReader(bytes.NewReader(content), lookup)
		for _, line := range lines {
			key, value, _ := strings.Cut(line, "=")
			vars[key] = value
		}
		return err
	})
}

// checkDotEnv rejects a .env file that Compose would misread. Compose has no hook for decoding that file.
func checkDotEnv(flags *pflag.FlagSet) error {
	dir, _ := flags.GetString("project-directory")
	if files, _ := flags.GetStringArray("file"); dir == "" && len(files) > 0 {
		dir = filepath.Dir(files[0])
	}
	if flags.Changed("env-file") || os.Getenv("COMPOSE_ENV_FILES") != "" {
		return nil
	}
	return textfile.RequirePlain(filepath.Join(dir, ".env"))
}
