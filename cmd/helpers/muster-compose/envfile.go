package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	_ "unsafe" // for go:linkname

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/docker/cli/pkg/kvfile"
	"github.com/spf13/pflag"

	"github.com/muster/muster/internal/textfile"
)

// parseDotEnv is Compose's default parser. The exported parsers cannot resolve variables from earlier files.
//
//go:linkname parseDotEnv github.com/compose-spec/compose-go/v2/dotenv.parseWithLookup
func parseDotEnv(r io.Reader, vars map[string]string, lookup dotenv.LookupFn) error

// decodeEnvFiles replaces Compose's parsers of env_file and label_file with parsers that decode the file first.
func decodeEnvFiles() {
	register := func(format string, parse func(r io.Reader, vars map[string]string, lookup dotenv.LookupFn) error) {
		dotenv.RegisterFormat(format, func(r io.Reader, name string, vars map[string]string, lookup func(string) (string, bool)) error {
			data, err := io.ReadAll(r)
			if err == nil {
				err = parse(bytes.NewReader(textfile.Decode(data)), vars, lookup)
			}
			if err != nil {
				return fmt.Errorf("failed to read %s: %w", name, err)
			}
			return nil
		})
	}
	register(dotenv.DotEnv, parseDotEnv)
	register("raw", func(r io.Reader, vars map[string]string, lookup dotenv.LookupFn) error {
		lines, err := kvfile.ParseFromReader(r, lookup)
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
