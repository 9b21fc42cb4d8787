package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/docker/cli/cli"
	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/muster/muster/internal/envsyntax"
	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/textfile"
	"github.com/muster/muster/internal/yamlerr"
)

// Compose's errors about its input files have no types, so these patterns match their text.
var (
	envFileLine = lazyregexp.New(`failed to read (.+?): line \d+: `)
	namedFile   = lazyregexp.New(`(?:failed to parse|validating) (.+?): `)
	invalidYAML = lazyregexp.New(`^(?:failed to parse |validating |yaml: |go-yaml )| must be a mapping`)
)

// explainInput makes the subcommands of cmd name the line and the cause of a syntax error in a compose file or an env
// file. input selects the files.
func explainInput(cmd *cobra.Command, input *project) {
	if run := cmd.RunE; run != nil {
		cmd.RunE = func(cmd *cobra.Command, args []string) error { return explain(run(cmd, args), input) }
	}
	for _, sub := range cmd.Commands() {
		explainInput(sub, input)
	}
}

// explain keeps the exit status of err, which may be nil.
func explain(err error, input *project) error {
	if err == nil {
		return nil
	}
	message := explainYAML(correctEnvLine(err.Error()), input)
	if message == err.Error() {
		return err
	}
	status, _ := errors.AsType[cli.StatusError](err)
	return cli.StatusError{StatusCode: status.StatusCode, Status: message}
}

// correctEnvLine replaces the line on which the parser of env files stopped with the line of the invalid assignment.
func correctEnvLine(message string) string {
	found := envFileLine().FindStringSubmatch(message)
	if found == nil {
		return message
	}
	content := string(readAgain(found[1]))
	if isAboutSeparator := strings.Contains(message, "key cannot be empty"); !isAboutSeparator {
		content = envsyntax.BlankNameless(content)
	}
	line := envsyntax.ErrorLine(content)
	if line == 0 {
		return message
	}
	return strings.Replace(message, found[0], fmt.Sprintf("failed to read %s: line %d: ", found[1], line), 1)
}

func explainYAML(message string, input *project) string {
	if !invalidYAML.MatchString(message) {
		return message
	}
	for _, path := range suspects(message, input) {
		content := readAgain(path)
		if p, found := yamlerr.Explain(content, checkSyntax); found {
			return p.In(path).Error()
		}
		if causes := yamlerr.Whitespace(content, 0); len(causes) > 0 {
			// Keep the original error, because the character may be part of a valid value.
			return causes[0].In(path).Error() + "\n" + message
		}
	}
	return message
}

// suspects returns the file that an error names, followed by the project's compose files.
func suspects(message string, input *project) (paths []string) {
	if found := namedFile().FindStringSubmatch(message); found != nil {
		paths = []string{found[1]}
	}
	options, err := input.options()
	if err != nil {
		return paths
	}
	return slices.Concat(paths, options.ConfigPaths)
}

// readAgain returns the text of a file that Compose has read. It returns nil for a pipe, which can be read only once.
func readAgain(path string) []byte {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	content, _ := textfile.Read(path) // an unreadable file leaves the error as it is
	return content
}

func checkSyntax(content []byte) error {
	for decoder := yaml.NewDecoder(bytes.NewReader(content)); ; {
		if err := decoder.Decode(new(yaml.Node)); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
	}
}
