package cli_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/muster/muster/cli"
	"github.com/muster/muster/internal/goldentest"
)

// TestParity writes docs/reference/docker-flags.md, which lists the Docker commands and flags that differ in muster. It
// also checks that each flag is used by some test. testdata/parity holds Docker's help (docker.txt, one command or flag
// per line) and the facts that cannot be derived from flags (notes.tsv). To cover another group of commands, add lines
// there.
func TestParity(t *testing.T) {
	p := parity{t: t, notes: readNotes(t), tests: readTests(t), effects: readEffects(t)}
	p.count, p.subjects = make(map[string]int), make(map[note][]string)
	p.root = cli.Root(testEnv(new(bytes.Buffer), new(bytes.Buffer)))
	for line := range strings.SplitSeq(strings.TrimSpace(readText(t, "testdata/parity/docker.txt")), "\n") {
		if command, flag, isFlag := strings.Cut(line, " --"); isFlag {
			p.flag(command, flag)
		} else {
			p.command(command)
		}
	}
	for key := range p.notes {
		t.Errorf("notes.tsv: Docker has no %q", key)
	}
	goldentest.Compare(t, "../../docs/reference/docker-flags.md", p.page())
}

const parityIntro = `# Docker flags in muster

The muster CLI supports [these Docker commands and flags](../../cli/testdata/parity/docker.txt), except as noted below.
[TestParity](../../cli/parity_test.go) generates this page. To use Docker's own CLI, see
[Docker CLI support](docker-cli.md).

`

// The statuses of a command or flag, as written in notes.tsv.
const (
	statusSupported    = "supported"
	statusDiffers      = "differs"
	statusMissing      = "missing"
	statusInapplicable = "inapplicable"
)

type parity struct {
	t       *testing.T
	root    *cobra.Command
	notes   map[string]note
	tests   []source
	effects effects

	count    map[string]int    // flags by status
	helpers  []string          // the commands that a helper program runs
	remarks  []note            // distinct notes, in the order of first use
	subjects map[note][]string // the commands and flags that each note applies to
}

// note is a status that cannot be derived from the flags, and its reason.
type note struct{ verdict, reason string }

func (p *parity) page() string {
	var text strings.Builder
	text.WriteString(parityIntro)
	supported, differs, missing, inapplicable := p.count[statusSupported], p.count[statusDiffers], p.count[statusMissing], p.count[statusInapplicable]
	fmt.Fprintf(&text, "Of %d flags, %d are supported, %d differ, %d are missing and %d do not apply to muster.\n",
		supported+differs+missing+inapplicable, supported, differs, missing, inapplicable)
	text.WriteString(p.table("Differences", statusSupported, statusDiffers))
	fmt.Fprintf(&text, "| %s | A [helper program](commands.md#helper-programs) runs Docker's own command, with all its flags. |\n", strings.Join(p.helpers, ", "))
	return text.String() + p.table("Not supported", statusMissing, statusInapplicable)
}

// table returns a section with the notes that have one of the statuses.
func (p *parity) table(title string, statuses ...string) string {
	var text strings.Builder
	fmt.Fprintf(&text, "\n## %s\n\n| command or flag | notes |\n|---|---|\n", title)
	for _, n := range p.remarks {
		if slices.Contains(statuses, n.verdict) {
			fmt.Fprintf(&text, "| %s | %s |\n", strings.Join(p.subjects[n], ", "), n.reason)
		}
	}
	return text.String()
}

// remark adds a command or flag to the page. Equal notes share a row.
func (p *parity) remark(subject string, n note) {
	if p.subjects[n] == nil {
		p.remarks = append(p.remarks, n)
	}
	p.subjects[n] = append(p.subjects[n], "`"+subject+"`")
}

func (p *parity) command(name string) {
	n := p.note(name)
	if p.find(name) == nil {
		p.remark(name, note{statusMissing, n.reason})
		return
	}
	if p.find(name).DisableFlagParsing {
		p.helpers = append(p.helpers, "`"+name+"`")
	}
	if n.reason != "" {
		p.remark(name, n)
	}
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
		n.verdict = statusMissing
	case have != nil && (n.verdict == statusMissing || n.verdict == statusInapplicable):
		p.t.Errorf("notes.tsv is out of date: muster %s now has --%s", command, name)
	case have != nil && have.Shorthand != short:
		n = note{statusDiffers, strings.TrimSpace(n.reason + " The flag has no short form.")}
	}
	if have != nil {
		used := p.usedBy(command, name, short)
		if used == "" {
			p.t.Errorf("no test uses muster %s --%s", command, name)
		}
		p.effects.check(p.t, command, name, used)
		if n.verdict == "" {
			n.verdict = statusSupported
		}
	}
	p.count[n.verdict]++
	if n.verdict != statusSupported || n.reason != "" {
		p.remark(command+" --"+name, n)
	}
}

func (p *parity) note(key string) note {
	n := p.notes[key]
	delete(p.notes, key)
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

// readTests returns the test sources. The sources that most resemble real command lines come first.
func readTests(t *testing.T) (all []source) {
	t.Helper()
	for _, pattern := range []string{
		"../docs/*.md", "../docs/*/*.md", "../README.md", "../integration/scripts/*.txtar",
		"../convert/edit/*_test.go", "*/*_test.go", "*_test.go", "../integration/smoke/*_test.go",
		"../integration/stories/*/*_test.go", "../integration/nightly/*/*_test.go", "../integration/nightly/*/*/*_test.go",
		"../integration/internal/*/*.go",
	} {
		paths, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range paths {
			switch filepath.Base(path) {
			case "parity_test.go", "usage_test.go", "gaps_test.go":
				continue // skip these tests, because they also use unsupported flags
			}
			all = append(all, source{path, executedLines(path, readText(t, path))})
		}
	}
	return all
}

var (
	pageCommand   = regexp.MustCompile(`^[#$] `)
	scriptCommand = regexp.MustCompile(`^muster (@\w+ )?[^2@]`) // skips usage errors (status 2)
)

// executedLines returns the lines of a file that a test executes. It skips prose, script comments, and
// examples that need real hosts, because they do not show that a flag is tested.
func executedLines(path, content string) (lines []string) {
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

// usedBy returns the path of the first source that uses the flag of a command, or "".
func (p *parity) usedBy(command, name, short string) string {
	flag := regexp.MustCompile(`--` + name + `([^-\w]|$)`)
	if short != "" {
		flag = regexp.MustCompile(`--` + name + `([^-\w]|$)|[ "` + "`" + `]-` + short + `([ "=]|$)`)
	}
	words := strings.Fields(command)
	for _, s := range p.tests {
		for _, line := range s.lines {
			// Filter first, because the regular expression is too slow to run on every line.
			likely := strings.Contains(line, "--"+name) || short != "" && strings.Contains(line, "-"+short)
			if likely && flag.MatchString(line) && p.runsCommand(s, line, words) {
				return s.path
			}
		}
	}
	return ""
}

// runsCommand reports whether a line that contains a flag runs the command. The tests in convert/edit name no command, but
// cover the flags of "service create" and "service update".
func (p *parity) runsCommand(s source, line string, words []string) bool {
	if strings.Contains(s.path, "convert/edit/") {
		return words[0] == "service" && (words[1] == "create" || words[1] == "update")
	}
	if strings.Contains(line, "service "+words[0]) || strings.Contains(line, `"service", "`+words[0]) {
		return false // "service logs" is not "logs"
	}
	if len(words) == 1 { // match a whole word, so that "cp" does not match "tcp"
		return regexp.MustCompile(`muster (@\w+ )?(\d+ )?` + words[0] + ` |"` + words[0] + `[" ]`).MatchString(line)
	}
	return strings.Contains(line, strings.Join(words, " ")) || strings.Contains(line, `"`+strings.Join(words, `", "`)+`"`)
}

func readNotes(t *testing.T) map[string]note {
	t.Helper()
	notes := make(map[string]note)
	for line := range strings.Lines(readText(t, "testdata/parity/notes.tsv")) {
		key, rest, _ := strings.Cut(strings.TrimRight(line, "\n"), "\t")
		verdict, reason, ok := strings.Cut(rest, "\t")
		if !ok || !slices.Contains([]string{statusSupported, statusDiffers, statusMissing, statusInapplicable}, verdict) {
			t.Fatalf("notes.tsv: %q is not COMMAND [--FLAG], verdict and text", line)
		}
		notes[key] = note{verdict, reason}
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
