package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/textfile"
	"github.com/muster/muster/internal/yamlerr"
)

// setting is an entry of the configuration file. It has a list of values, because some flags can be repeated.
type setting struct {
	line   int
	values []string
}

// readFile returns the settings of the configuration file by name. Each must be one of the flags in set.
func readFile(path string, explicit bool, set *pflag.FlagSet) (map[string]setting, error) {
	data, err := textfile.Read(path)
	if errors.Is(err, fs.ErrNotExist) && !explicit {
		return nil, nil //nolint:nilnil // no settings
	}
	if err != nil {
		return nil, fmt.Errorf("configuration file: %w", err)
	}
	if err := textfile.Check(path, data); err != nil {
		return nil, fmt.Errorf("configuration file %w: %w", err, errdefs.ErrInvalidArgument)
	}
	settings, problem := parseSettings(data, set)
	if problem != nil {
		likely := slices.Concat(yamlerr.Whitespace(data, problem.Line), flagSyntax(data), []yamlerr.Problem{*problem})
		return nil, fmt.Errorf("configuration file %w: %w", likely[0].In(path), errdefs.ErrInvalidArgument)
	}
	return settings, nil
}

// flagLine matches a line in the syntax of a command line or an env file, or without a space after its colon.
var flagLine = lazyregexp.New(`^(?:--[\w-]+(?:$|[\s=])|[\w-]+(?:\s*=|:\S| +[^\s:]))`)

// flagSyntax returns the lines that match flagLine. YAML reads such a line as text, and fails on a later line.
func flagSyntax(data []byte) (problems []yamlerr.Problem) {
	for i, line := range strings.Split(string(data), "\n") {
		if flagLine.MatchString(line) {
			problems = append(problems, yamlerr.Problem{Line: i + 1, Cause: useMapping})
		}
	}
	return problems
}

const useMapping = `write each setting as "NAME: VALUE"`

func parseSettings(data []byte, set *pflag.FlagSet) (map[string]setting, *yamlerr.Problem) {
	var document yaml.Node
	if problem, found := yamlerr.Syntax(data, func(text []byte) error { return yaml.Unmarshal(text, &document) }); found {
		return nil, &problem
	}
	if len(document.Content) == 0 || isNull(document.Content[0]) {
		return nil, nil
	}
	root := document.Content[0]
	lines, problem := keyLines(root)
	if problem != nil {
		return nil, problem
	}
	var raw map[string]yaml.Node
	if root.Decode(&raw) != nil { // decoding resolves merge keys
		return nil, &yamlerr.Problem{Line: root.Line, Cause: useMapping}
	}
	settings := make(map[string]setting)
	for _, name := range slices.Sorted(maps.Keys(raw)) {
		node := raw[name]
		line := cmp.Or(lines[name], node.Line)
		values, ok := scalars(&node)
		switch {
		case !isSetting(set.Lookup(name)):
			return nil, &yamlerr.Problem{Line: line, Cause: fmt.Sprintf(`unknown setting %q: settings have the same names as the flags of "muster daemon"`, name)}
		case !ok:
			return nil, &yamlerr.Problem{Line: line, Cause: fmt.Sprintf("%q: use a value or a list", name)}
		}
		settings[name] = setting{line, values}
	}
	return settings, nil
}

// keyLines returns the line of each key of a mapping. It rejects repeated keys.
func keyLines(root *yaml.Node) (map[string]int, *yamlerr.Problem) {
	if root.Kind != yaml.MappingNode {
		return nil, &yamlerr.Problem{Line: root.Line, Cause: useMapping}
	}
	lines := make(map[string]int)
	for pair := range slices.Chunk(root.Content, 2) {
		key := pair[0]
		if first, repeated := lines[key.Value]; repeated {
			return nil, &yamlerr.Problem{Line: key.Line, Cause: fmt.Sprintf("%q is already defined on line %d: set it once, with a list for several values", key.Value, first)}
		}
		lines[key.Value] = key.Line
	}
	return lines, nil
}

// scalars returns a single value or the values of a list. ok is false for anything else.
func scalars(node *yaml.Node) (values []string, ok bool) {
	if node.Kind == yaml.AliasNode {
		node = node.Alias
	}
	if node.Kind != yaml.SequenceNode {
		if isNull(node) {
			return nil, true
		}
		v, ok := scalar(node)
		return []string{v}, ok
	}
	for _, e := range node.Content {
		v, ok := scalar(e)
		if !ok || isNull(e) {
			return nil, false
		}
		values = append(values, v)
	}
	return values, true
}

// scalar returns a value exactly as written. YAML would otherwise parse 0100 as a different number
// and 2026-01-02 as a timestamp.
func scalar(node *yaml.Node) (value string, ok bool) {
	if node.Kind == yaml.AliasNode {
		node = node.Alias
	}
	return node.Value, node.Kind == yaml.ScalarNode
}

func isNull(node *yaml.Node) bool { return node.Kind == yaml.ScalarNode && node.Tag == "!!null" }
