// Package manual parses the examples in the manual's pages, so that tests can run them. The comment of package
// integration/scripts describes the notation.
package manual

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// Real marks a block that needs real hosts.
const Real = "real"

// Block is one fenced block of a page. It contains either commands or a file.
type Block struct {
	On       string // a host, or Real
	Lost     string // a host to power off first, if any
	Test     string // the test that runs a Real block, if any
	Commands []Example

	File    string
	content string
}

// Example is one command of a block.
type Example struct {
	At      string // PAGE:LINE
	Command string
	Endless bool // the command runs until it is interrupted
	status  int
	output  []string
}

// Read returns the commands and files of a page. A muster command outside these blocks would go untested, so it fails
// the test. In prose, isCommandLine distinguishes a command from a sentence.
func Read(t *testing.T, page, text string, isCommandLine func(string) bool) (blocks []Block) {
	t.Helper()
	in, console, inFile := false, false, false
	for i, line := range strings.Split(text, "\n") {
		at := fmt.Sprintf("%s:%d", page, i+1)
		fence, isFence := strings.CutPrefix(line, "```")
		shown, isCommand := cutPrompt(line)
		switch words := strings.Fields(fence); {
		case isFence && in:
			in, console, inFile = false, false, false
		case isFence && len(words) == 2 && strings.HasPrefix(words[1], "file="):
			in, inFile = true, true
			blocks = append(blocks, Block{File: strings.TrimPrefix(words[1], "file=")})
		case inFile:
			blocks[len(blocks)-1].content += line + "\n"
		case isFence:
			in, console = true, len(words) > 0 && words[0] == "console"
			if console {
				_, lost, _ := strings.Cut(fence, " lost=")
				_, test, _ := strings.Cut(fence, " test=")
				blocks = append(blocks, Block{On: append(words, "m1")[1], Lost: lost, Test: test})
			}
		case !console:
			if strings.HasPrefix(shown, "muster ") && (in || isCommandLine(shown)) {
				t.Errorf("%s: show commands in a block that starts with ```console", at)
			}
		case isCommand:
			b := &blocks[len(blocks)-1]
			b.Commands = append(b.Commands, newExample(at, shown))
		default:
			b := &blocks[len(blocks)-1]
			if len(b.Commands) == 0 {
				t.Fatalf("%s: the block does not start with a command", at)
			}
			e := &b.Commands[len(b.Commands)-1]
			e.output = append(e.output, line)
		}
	}
	return blocks
}

func cutPrompt(line string) (shown string, ok bool) {
	if shown, ok = strings.CutPrefix(line, "$ "); ok {
		return shown, true
	}
	return strings.CutPrefix(line, "# ")
}

// exitStatus matches the trailing comment that marks a command as failing.
var exitStatus = regexp.MustCompile(`exit status (\d+)`)

func newExample(at, line string) Example {
	shown, comment, _ := strings.Cut(line, "  #")
	e := Example{At: at, Command: strings.TrimSpace(shown), Endless: strings.Contains(comment, "until Ctrl-C")}
	if m := exitStatus.FindStringSubmatch(comment); m != nil {
		e.status, _ = strconv.Atoi(m[1])
	}
	return e
}

// Write creates the block's file in dir.
func (b Block) Write(t *testing.T, dir string) {
	t.Helper()
	path := filepath.Join(dir, b.File)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(b.content), 0o644)); err != nil {
		t.Fatal(err)
	}
}

// Check ends the test unless the command's exit status and output are as the page shows them.
func (e Example) Check(t *testing.T, status int, output string) {
	t.Helper()
	if status != e.status {
		t.Fatalf("%s: exit status %d, want %d:\n%s", e.At, status, e.status, output)
	}
	if len(e.output) > 0 && !outputPattern(e.output).MatchString(output) {
		t.Fatalf("%s: the page shows\n%s\nbut the command printed\n%s", e.At, strings.Join(e.output, "\n"), output)
	}
}

var spaces = regexp.MustCompile(` +`)

// outputPattern returns a regexp that matches the output shown on a page.
func outputPattern(lines []string) *regexp.Regexp {
	var pattern strings.Builder
	for _, line := range lines {
		if line == "…" {
			pattern.WriteString(`(?:.*\n)*`)
			continue
		}
		line = spaces.ReplaceAllString(regexp.QuoteMeta(strings.TrimSpace(line)), ` +`)
		pattern.WriteString(` *` + strings.ReplaceAll(line, "…", `.*`) + ` *\n`)
	}
	return regexp.MustCompile(`^` + pattern.String() + `$`)
}
