package model

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/format"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/muster/muster/internal/envsyntax"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/textfile"
	"github.com/muster/muster/internal/yamlerr"
)

// explain finds the source position of a compose-go error. These errors have neither types nor positions, so
// explain matches their text. If nothing matches, it reports the error at the first file.
func (m *Model) explain(err error) {
	mayRead := !m.options.Isolated // some messages are improved by reading the file that they name
	if mayRead {
		err = redact(err)
	}
	f := finding{position{file: m.details.ConfigFiles[0].Filename}, err.Error()}
	match := func(pattern string) []string { return regexp.MustCompile(pattern).FindStringSubmatch(f.text) }
	if found := match(`(?s)^(?:validating|failed to parse) (.+?): (.*)`); found != nil {
		f.file, f.text = found[1], found[2]
	}
	if mayRead && strings.Contains(f.text, "control characters are not allowed") { // an included file in UTF-16 without a byte order mark
		f.text = cmp.Or(textfile.RequirePlain(f.file), errors.New(f.text)).Error()
	}
	if found := match(`(?s)yaml.*\bline (\d+)(?:, column \d+)?: (.*)`); found != nil {
		f.line, _ = strconv.Atoi(found[1])
		f.text = "invalid YAML: " + found[2]
		if strings.HasPrefix(found[2], "did not find expected") {
			m.sources.index()
			problem, _ := yamlerr.Syntax(m.sources.content[f.file], checkSyntax)
			f.line = cmp.Or(problem.Line, f.line)
		}
	} else if found := match(`(?:^| )((?:services|jobs|networks|volumes|secrets|configs|version|name)\b[^\s:]*)`); found != nil {
		f.position = m.sources.locate(m.placeholder(found[1]))
	}
	m.sources.eachScalar(func(path string, n node) {
		value := m.sources.text(n)
		if n.Tag == "!!null" { // also written as null or ~
			value = ""
		}
		if f.line == 0 && isReference(path) && mentions(f.text, value) {
			f.position = n.position()
		}
		if m.root == nil && !strings.Contains(value, "$") {
			if err := checkScalar(path, value, n.Tag == "!!str"); err != nil {
				m.fail(n.position(), fmt.Sprintf("%s: %s: %v", path, text.Quote(value), err))
			}
		}
	})
	f.text = reword(f.text)
	f = m.explainEmptyKey(f)
	m.fallback = []finding{f}
	m.reportInvisibleCharacters(f)
}

// placeholder returns an unset value with a dotted key path, for a search in the source files.
func (m *Model) placeholder(path string) Value {
	v := m.Root()
	for key := range strings.SplitSeq(path, ".") {
		v = v.child(key, nil)
	}
	return v
}

// explainEmptyKey adds a remedy to the schema's error about a key without a value, as when all of its entries are
// comments. Docker Compose and "docker stack deploy" reject such a key too.
func (m *Model) explainEmptyKey(f finding) finding {
	found := regexp.MustCompile(`^(\S+) must be an? (\w+)`).FindStringSubmatch(f.text)
	if found == nil {
		return f
	}
	path, kind := found[1], found[2]
	written := m.sources.find(m.placeholder(path))
	i := slices.IndexFunc(written, func(n node) bool { return n.Tag == "!!null" })
	if i < 0 {
		return f
	}
	value := cmp.Or(map[string]string{"mapping": "{}", "list": "[]"}[kind], "a value")
	return finding{written[i].position(), fmt.Sprintf("%s: is empty: remove the key, or write %s after it", path, value)}
}

// reword rephrases compose-go's messages for common mistakes in YAML terms instead of Go terms.
func reword(message string) string {
	const cast = `error while interpolating (\S+): failed to cast to expected type: `
	for _, rule := range [][2]string{
		{`strconv\.\w+: parsing (".*"): value out of range`, "$1: $2: is out of range"},
		{`strconv\.ParseFloat: parsing (".*"): invalid syntax`, "$1: $2: must be a number"},
		{`strconv\.\w+: parsing (".*"): invalid syntax`, "$1: $2: must be an integer"},
		{`invalid boolean: (.*)`, `$1: "$2": must be true or false`},
	} {
		message = regexp.MustCompile(cast+rule[0]).ReplaceAllString(message, rule[1])
	}
	return strings.NewReplacer(
		"must be a array", "must be a list",
		"]: unexpected type map[string]interface {}", `]: must be a string: in a list write NAME=VALUE, not "NAME: VALUE"`,
	).Replace(message)
}

// EnvFileError returns an error for an env file that failed to parse. It omits the original
// message, which quotes values that may be passwords.
func EnvFileError(path string, err error) error {
	if found := regexp.MustCompile(`^line (\d+):`).FindStringSubmatch(err.Error()); found != nil {
		path += ":" + found[1]
	}
	return fmt.Errorf("%s: must be lines of NAME=VALUE; check its quotes and variables", path)
}

// atAssignment prefixes an error of the env file parser with the line on which the invalid assignment starts.
func atAssignment(content []byte, err error) error {
	if line := envsyntax.ErrorLine(string(content)); line != 0 {
		return fmt.Errorf("line %d: %w", line, err)
	}
	return err
}

// redact applies [EnvFileError] if err is about an env file that compose-go has read on its own.
func redact(err error) error {
	if rest, ok := strings.CutPrefix(err.Error(), "failed to read "); ok && errors.Unwrap(err) != nil {
		path, _, _ := strings.Cut(rest, ": ")
		content, _ := textfile.Read(path) // without the content, the error keeps the parser's line
		return cmp.Or(textfile.RequirePlain(path), EnvFileError(path, atAssignment(content, errors.Unwrap(err))))
	}
	return err
}

// isReference reports whether the value at path names another file or service.
func isReference(path string) bool {
	return strings.HasPrefix(path, "include") || strings.Contains(path, ".extends")
}

func mentions(message, name string) bool {
	return strings.Contains(message, string(filepath.Separator)+filepath.Base(name)) ||
		strings.Contains(message, strconv.Quote(name)+" not found") || strings.Contains(message, "extends "+name+" ")
}

// checkScalar detects the values that compose-go rejects without reporting a position.
func checkScalar(path, value string, isString bool) (err error) {
	hasSuffix := func(suffix string) bool { return strings.HasSuffix(path, suffix) }
	switch {
	case isReference(path) && (strings.Contains(value, "://") || strings.HasPrefix(value, "git@")):
		err = errors.New("not supported: only local files are read; download it first")
	case !isString && (isReference(path) || slices.ContainsFunc([]string{".env_file.path", ".secrets.target", ".configs.target"}, hasSuffix)):
		err = errors.New("must be a string")
	case value == "" || strings.Count(path, ".") != 2:
	case hasSuffix(".ports"):
		_, err = types.ParsePortConfig(value)
	case hasSuffix(".volumes"):
		_, err = format.ParseVolume(value)
	}
	return err
}
