package cli_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/muster/muster/cli"
	"github.com/muster/muster/internal/goldentest"
)

// TestParity writes docs/parity.md, which lists the Docker commands and flags that muster supports
// and a test for each. testdata/parity holds Docker's help (docker.txt, one command or flag per
// line) and the facts that cannot be derived from flags (notes.tsv). To cover another group of
// commands, add lines there.
func TestParity(t *testing.T) {
	p := parity{t: t, notes: readNotes(t), tests: readTests(t), effects: readEffects(t)}
	p.root = cli.Root(testEnv(new(bytes.Buffer), new(bytes.Buffer)))
	for line := range strings.SplitSeq(strings.TrimSpace(readText(t, "testdata/parity/docker.txt")), "\n") {
		if command, flag, isFlag := strings.Cut(line, " --"); isFlag {
			p.flag(command, flag)
		} else {
			p.command(command)
		}
	}
	for what := range p.notes {
		t.Errorf("notes.tsv: Docker has no %q", what)
	}
	const page = `# Docker's commands and flags

What muster has of them, flag by flag, and a test that uses it. This page is written by a test, which fails when it is
not true any more: ` + "`go test ./cli -run TestParity -update`" + ` writes it anew.

`
	count := fmt.Sprintf("Of %d flags %d work, %d differ, %d are missing and %d mean nothing on Linux.\n",
		p.count["works"]+p.count["differs"]+p.count["missing"]+p.count["meaningless"], p.count["works"], p.count["differs"], p.count["missing"], p.count["meaningless"])
	goldentest.Compare(t, "../../docs/parity.md", page+count+p.text.String())
}

type parity struct {
	t     *testing.T
	root  *cobra.Command
	notes map[string]note
	tests []source
	count map[string]int
	text  strings.Builder

	effects effects
}

// note is a status that cannot be derived from the flags, and its reason.
type note struct{ verdict, why string }

func (p *parity) command(name string) {
	fmt.Fprintf(&p.text, "\n## %s\n\n", name)
	n := p.note(name)
	if p.find(name) == nil {
		fmt.Fprintf(&p.text, "Missing. %s\n\n", n.why)
	} else if n.why != "" {
		fmt.Fprintf(&p.text, "%s\n\n", n.why)
	}
	p.text.WriteString("| flag | | |\n|---|---|---|\n")
}

func (p *parity) flag(command, flag string) {
	name, short, _ := strings.Cut(flag, " -")
	n := p.note(command + " --" + name)
	var have *pflag.Flag
	if cmd := p.find(command); cmd != nil {
		have = cmd.Flags().Lookup(name)
	}
	switch {
	case have == nil && n.verdict == "":
		n.verdict = "missing"
	case have != nil && (n.verdict == "missing" || n.verdict == "meaningless"):
		p.t.Errorf("notes.tsv: muster %s has --%s by now", command, name)
	case have != nil && have.Shorthand != short:
		n = note{"differs", strings.TrimSpace(n.why + " No letter stands for it.")}
	}
	if have != nil {
		shown := p.shownBy(command, name, short)
		if shown == "" {
			p.t.Errorf("no test uses muster %s --%s", command, name)
		}
		if n.verdict == "" {
			n.verdict = "works"
		}
		n.why = strings.TrimSpace(n.why + " " + p.effects.add(p.t, command, name, shown))
	}
	if p.count == nil {
		p.count = make(map[string]int)
	}
	p.count[n.verdict]++
	fmt.Fprintf(&p.text, "| `--%s` | %s | %s |\n", name, n.verdict, n.why)
}

func (p *parity) note(what string) note {
	n := p.notes[what]
	delete(p.notes, what)
	return n
}

// find returns the muster command with that name, or nil.
func (p *parity) find(name string) *cobra.Command {
	cmd, _, err := p.root.Find(strings.Fields(name))
	if err != nil || cmd.CommandPath() != "muster "+name {
		return nil
	}
	return cmd
}

// source is a file in which commands are run.
type source struct {
	path  string
	lines []string
}

// readTests returns the sources, starting with those closest to real command lines.
func readTests(t *testing.T) (all []source) {
	t.Helper()
	for _, pattern := range []string{
		"../docs/*.md", "../README.md", "../integration/scripts/*.txtar", "service/edit/*_test.go", "*/*_test.go", "*_test.go", "../integration/nodes/stories/*_test.go",
	} {
		paths, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range paths {
			switch filepath.Base(path) {
			case "parity.md", "parity_test.go", "misuse_test.go", "gaps_test.go":
				continue // these also use unsupported flags
			}
			all = append(all, source{path, executed(path, readText(t, path))})
		}
	}
	return all
}

var (
	pageCommand   = regexp.MustCompile(`^[#$] `)
	scriptCommand = regexp.MustCompile(`^muster (@\w+ )?[^2@]`) // status 2 is a usage error
)

// executed returns the lines of a file that a test runs. Prose, comments of scripts and
// examples that need real machines prove nothing.
func executed(path, content string) (lines []string) {
	inExample := false
	for line := range strings.SplitSeq(content, "\n") {
		if kind, isFence := strings.CutPrefix(line, "```"); isFence {
			inExample = strings.HasPrefix(kind, "console") && kind != "console real"
		}
		ext := filepath.Ext(path)
		if ext == ".go" || ext == ".txtar" && scriptCommand.MatchString(line) || inExample && pageCommand.MatchString(line) {
			lines = append(lines, line)
		}
	}
	return lines
}

// shownBy returns a link to the first place that uses the flag of a command.
func (p *parity) shownBy(command, name, short string) string {
	flag := regexp.MustCompile(`--` + name + `([^-\w]|$)`)
	if short != "" {
		flag = regexp.MustCompile(`--` + name + `([^-\w]|$)|[ "` + "`" + `]-` + short + `([ "=]|$)`)
	}
	words := strings.Fields(command)
	for _, s := range p.tests {
		test := ""
		for _, line := range s.lines {
			if strings.HasPrefix(line, "func Test") {
				test, _, _ = strings.Cut(strings.TrimPrefix(line, "func "), "(")
			}
			// The expression is too slow for every line.
			likely := strings.Contains(line, "--"+name) || short != "" && strings.Contains(line, "-"+short)
			if !likely || !flag.MatchString(line) || !p.runs(s, line, words) {
				continue
			}
			if test == "" {
				test = filepath.Base(s.path)
			}
			return fmt.Sprintf("[%s](%s)", test, strings.TrimPrefix(filepath.ToSlash(filepath.Join("../cli", s.path)), "../docs/"))
		}
	}
	return ""
}

// runs reports whether a line that contains a flag runs the command. The tests in service/edit
// cover the flags of two commands without naming either.
func (p *parity) runs(s source, line string, words []string) bool {
	if strings.HasPrefix(s.path, "service/edit/") {
		return words[0] == "service" && (words[1] == "create" || words[1] == "update")
	}
	if strings.Contains(line, "service "+words[0]) || strings.Contains(line, `"service", "`+words[0]) {
		return false // "service logs" is not "logs"
	}
	if len(words) == 1 { // "cp" is in "tcp" too
		return regexp.MustCompile(`muster (@\w+ )?(\d+ )?` + words[0] + ` |"` + words[0] + `[" ]`).MatchString(line)
	}
	return strings.Contains(line, strings.Join(words, " ")) || strings.Contains(line, `"`+strings.Join(words, `", "`)+`"`)
}

func readNotes(t *testing.T) map[string]note {
	t.Helper()
	notes := make(map[string]note)
	for line := range strings.Lines(readText(t, "testdata/parity/notes.tsv")) {
		what, rest, _ := strings.Cut(strings.TrimRight(line, "\n"), "\t")
		verdict, why, ok := strings.Cut(rest, "\t")
		if !ok {
			t.Fatalf("notes.tsv: %q is not COMMAND [--FLAG], verdict and text", line)
		}
		notes[what] = note{verdict, why}
	}
	return notes
}

func readText(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
