package flags

import (
	"strings"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/textfile"
)

// Lookup reads a variable of the client's environment.
type Lookup func(string) (string, bool)

// Env is KEY=VALUE, or KEY to use the client's value. If the client has no such variable, the parsed result is "", and
// no variable is set.
func Env(lookup Lookup) Kind[string] {
	return Kind[string]{"env", func(s string) (string, error) {
		key, _, found := strings.Cut(s, "=")
		if key == "" || strings.ContainsAny(key, " \t") {
			return "", errorf("must be KEY=VALUE, or KEY to take the value from this shell")
		}
		if found {
			return s, nil
		}
		if v, ok := lookup(key); ok {
			return key + "=" + v, nil
		}
		return "", nil
	}}
}

// maxEnvLine limits a line of an env file, in bytes. Linux does not accept longer variables.
const maxEnvLine = text.MaxAsked

// EnvLineError reports an invalid line of an [EnvFile]. Its message quotes the line, which may
// contain a password.
type EnvLineError struct {
	error
	// Line is the line number, starting at 1.
	Line int
	// Binary is set if the line is not text in UTF-8.
	Binary bool
}

// EnvFile is the path of a file with one Env per line. Empty lines and lines that start with # are
// skipped.
func EnvFile(lookup Lookup) Kind[[]string] {
	env := Env(lookup)
	return Kind[[]string]{"file", func(path string) ([]string, error) {
		content, err := textfile.Read(path)
		if err != nil {
			return nil, err
		}
		var list []string
		n, invalid := 0, textfile.InvalidLine(content)
		for read := range strings.SplitSeq(string(content), "\n") {
			if n++; len(read) >= maxEnvLine {
				return nil, errorf("line %d: has more than %d bytes", n, maxEnvLine)
			}
			if n == invalid {
				return nil, EnvLineError{errorf("line %d: %s: %w", n, text.Quote(read), textfile.ErrEncoding), n, true}
			}
			line := strings.TrimLeft(read, " \t")
			if line == "" || strings.HasPrefix(line, "#") {
				continue
			}
			entry, err := env.Parse(line)
			if err != nil {
				return nil, EnvLineError{errorf("line %d: %s: %w", n, text.Quote(line), err), n, false}
			}
			if entry != "" {
				list = append(list, entry)
			}
		}
		return list, nil
	}}
}
