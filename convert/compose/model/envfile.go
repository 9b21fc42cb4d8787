package model

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/muster/muster/internal/envsyntax"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/textfile"
)

// QuoteRemedy is the advice for an env file value that loses text during parsing.
const QuoteRemedy = "to keep the value as written, put it in single quotes"

// EnvFile is a parsed file in the .env syntax of docker compose.
type EnvFile struct {
	Variables map[string]string
	// Text is the content, without a byte order mark and without the lines that have no name.
	Text string
	// InvalidLine is the number of a line whose value is not UTF-8, or 0.
	InvalidLine int
}

// ReadEnvFile parses the file at path. Errors use the "name" argument as the file name. Values can refer to the
// variables from lookup and to earlier lines. ReadEnvFile warns about each value that loses text during parsing,
// and appends the "remedy" argument to the warning.
func (m *Model) ReadEnvFile(path, name string, lookup dotenv.LookupFn, remedy string) (EnvFile, error) {
	content, err := textfile.Read(path)
	if err != nil {
		return EnvFile{}, err
	}
	f := EnvFile{Text: envsyntax.BlankNameless(string(content))}
	// compose-go misreads a name without a value on an unterminated last line.
	if f.Variables, err = dotenv.UnmarshalWithLookup(strings.TrimSuffix(f.Text, "\n")+"\n", lookup); err != nil {
		return EnvFile{}, cmp.Or(textfile.Check(name, content), EnvFileError(name, atAssignment([]byte(f.Text), err)))
	}
	defined := make(types.Mapping)
	for _, a := range envsyntax.Assignments(f.Text) {
		for _, loss := range describeLostText(a, chainLookups(lookup, defined.Resolve)) {
			m.warn(position{file: path, line: a.Line}, fmt.Sprintf("the value of %s %s; %s", a.Name, loss, remedy))
		}
		defined[a.Name] = f.Variables[a.Name]
		if !utf8.ValidString(defined[a.Name]) {
			f.InvalidLine = a.Line
		}
	}
	return f, nil
}

// describeLostText describes the text that the parser silently drops from an assignment. The descriptions
// never quote the value. They name a variable only if it is written in braces, because in a value such as pa$word the
// apparent variable name is part of a password.
func describeLostText(a envsyntax.Assignment, lookup dotenv.LookupFn) (found []string) {
	rest := strings.TrimSpace(a.AfterQuote)
	unquoted, comment, _ := strings.Cut(a.Unquoted, " #")
	if rest != "" && rest[0] != '#' {
		found = append(found, "ends at its closing quote, before the end of the line")
	}
	if comment != "" && !strings.ContainsAny(comment[:1], " \t\r#") {
		found = append(found, `ends at " #", which starts a comment`)
	}
	value := a.Quoted + unquoted
	_, _ = dotenv.UnmarshalWithLookup("X="+value, func(name string) (string, bool) { // the file has already parsed without error
		result, ok := lookup(name)
		switch {
		case ok || !lacksDefault(value, name):
		case strings.Contains(value, "${"+name+"}"):
			found = append(found, "refers to variable "+name+", which is not set and counts as empty")
		default:
			found = append(found, `refers to a variable that is not set: "$" and the name after it are dropped`)
		}
		return result, ok
	})
	return found
}

func chainLookups(first, second dotenv.LookupFn) dotenv.LookupFn {
	return func(name string) (string, bool) {
		if value, ok := first(name); ok {
			return value, true
		}
		return second(name)
	}
}

// addVariables adds the variables from env files to the environment, but never overwrites a variable that the
// environment already had. Later files override earlier ones.
func (m *Model) addVariables(environment types.Mapping, paths []string) error {
	fromFiles := make(types.Mapping)
	for _, path := range paths {
		f, err := m.ReadEnvFile(path, path, chainLookups(environment.Resolve, fromFiles.Resolve), QuoteRemedy)
		if err != nil {
			return errtext.Invalidf("%w", err)
		}
		maps.Copy(fromFiles, f.Variables)
	}
	environment.Merge(fromFiles)
	return nil
}

// checkIncludedEnvFiles adds warnings for the env files of included projects, which compose-go reads
// itself. docs are the documents to check, dir is their project directory, and parents are the
// documents that include them.
func (m *Model) checkIncludedEnvFiles(docs, parents []node, dir string, environment types.Mapping) {
	for _, doc := range docs {
		if slices.Contains(parents, doc) {
			continue
		}
		for _, include := range itemsOf(get("include", doc)) {
			var included []node
			paths := itemsOf(longOrShort("path", include))
			for _, path := range paths {
				included = append(included, m.sources.open(path)...)
			}
			if len(included) == 0 {
				continue
			}
			projectDir := filepath.Dir(included[0].file)
			if named := get("project_directory", include); len(named) > 0 {
				projectDir = join(dir, m.sources.text(named[0]))
			}
			var envFiles []string
			for _, named := range itemsOf(get("env_file", include)) {
				envFiles = append(envFiles, existing(dir, m.sources.text(named))...)
			}
			if len(envFiles) == 0 {
				envFiles = existing(projectDir, ".env")
			}
			for _, path := range envFiles {
				if err := textfile.RequirePlain(path); err != nil {
					m.fail(include.position(), err.Error())
				}
			}
			inner := environment.Clone()
			_ = m.addVariables(inner, envFiles) // compose-go reports errors
			m.checkIncludedEnvFiles(included, append(slices.Clip(parents), doc), projectDir, inner)
		}
	}
}
