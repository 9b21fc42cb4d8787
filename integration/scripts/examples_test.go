package scripts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mattn/go-shellwords"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/muster/muster/cli"
	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/daemon"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

// onRealMachines marks a block of a page that is not run; see the package's comment.
const onRealMachines = "real"

// newCluster marks the place in a page from which its examples run on a new cluster.
const newCluster = "<!-- new cluster -->"

// block is one fenced block of a page. It contains either commands or a file.
type block struct {
	on       string // a host, or onRealMachines
	lost     string // a host to power off first, if any
	commands []example

	file, content string
}

// example is one command of a block.
type example struct {
	at      string // PAGE:LINE
	command string
	status  int
	output  []string
}

// TestExamples checks that the command-line examples in the README and docs/ work as shown.
func TestExamples(t *testing.T) {
	top, _ := filepath.Glob("../../docs/*.md")
	pages, err := filepath.Glob("../../docs/*/*.md")
	if err != nil || len(top) == 0 || len(pages) == 0 {
		t.Fatal("no pages", err)
	}
	for _, page := range slices.Concat(top, pages, []string{"../../README.md", "../../CONTRIBUTING.md"}) {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		name, skipped := strings.TrimPrefix(page, "../../"), ""
		for part := range strings.SplitSeq(string(text), newCluster) {
			part = skipped + part // keeps the line numbers
			skipped = strings.Repeat("\n", strings.Count(part, "\n"))
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				runBlocks(t, readBlocks(t, name, part))
			})
		}
	}
}

// runBlocks runs blocks in order on one new cluster.
func runBlocks(t *testing.T, blocks []block) {
	t.Helper()
	for _, b := range blocks {
		if b.on == onRealMachines {
			b.check(t)
		}
	}
	blocks = slices.DeleteFunc(blocks, func(b block) bool { return b.on == onRealMachines })
	if len(blocks) == 0 {
		return
	}
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2, Idle: 3, Mixed: true, Generic: genericResources(), Devices: nodeDevices()}, func(ctx context.Context, c *cluster.Cluster) {
		for _, n := range c.Nodes {
			n.Runtime.Script("app:broken", executortest.Behaviour{ExitAfter: time.Second, Exit: executor.Exit{Code: 1}})
			n.Runtime.Script("import:1.0", executortest.Behaviour{ExitAfter: time.Second})
		}
		cluster.SetUsage(c, "storefront", cluster.Usage{Cores: 0.5, MemoryBytes: 64 << 20, Received: 2000, Sent: 50000})
		c.WorkDir = c.T().TempDir()
		r := &reader{ctx: ctx, cluster: c, files: make(map[string]string)}
		for _, b := range blocks {
			if b.file != "" {
				b.write(c.T(), c.WorkDir)
			} else {
				r.try(c.T(), b)
			}
		}
	})
}

// exitStatus matches the trailing comment that marks a command as failing.
var exitStatus = regexp.MustCompile(`exit status (\d+)`)

// readBlocks returns the commands and files of a page. Commands outside these blocks would go
// untested.
func readBlocks(t *testing.T, page, text string) (blocks []block) {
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
			blocks = append(blocks, block{file: strings.TrimPrefix(words[1], "file=")})
		case inFile:
			blocks[len(blocks)-1].content += line + "\n"
		case isFence:
			in, console = true, len(words) > 0 && words[0] == "console"
			if console {
				_, lost, _ := strings.Cut(fence, " lost=")
				blocks = append(blocks, block{on: append(words, "m1")[1], lost: lost})
			}
		case !console:
			if strings.HasPrefix(shown, "muster ") && (in || isCommandLine(shown)) {
				t.Errorf("%s: show commands in a block that starts with ```console", at)
			}
		case isCommand:
			b := &blocks[len(blocks)-1]
			b.commands = append(b.commands, newExample(at, shown))
		default:
			b := &blocks[len(blocks)-1]
			if len(b.commands) == 0 {
				t.Fatalf("%s: the block does not start with a command", at)
			}
			e := &b.commands[len(b.commands)-1]
			e.output = append(e.output, line)
		}
	}
	return blocks
}

// isCommandLine distinguishes a command from a sentence that starts with the word "muster".
func isCommandLine(line string) bool {
	words := strings.Fields(line)
	return len(words) > 1 && (strings.HasPrefix(words[1], "-") || slices.ContainsFunc(newRoot().Commands(), func(c *cobra.Command) bool {
		return c.Name() == words[1] || c.HasAlias(words[1])
	}))
}

func newRoot() *cobra.Command {
	env := &command.Env{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard}
	root := cli.Root(env, daemon.NewCommand("test"))
	root.InitDefaultCompletionCmd()
	return root
}

func cutPrompt(line string) (shown string, ok bool) {
	if shown, ok = strings.CutPrefix(line, "$ "); ok {
		return shown, true
	}
	return strings.CutPrefix(line, "# ")
}

func newExample(at, line string) example {
	shown, comment, _ := strings.Cut(line, "  #")
	e := example{at: at, command: strings.TrimSpace(shown)}
	if m := exitStatus.FindStringSubmatch(comment); m != nil {
		e.status, _ = strconv.Atoi(m[1])
	}
	return e
}

// write creates the block's file in dir.
func (b block) write(t *testing.T, dir string) {
	t.Helper()
	path := filepath.Join(dir, b.file)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(b.content), 0o644)); err != nil {
		t.Fatal(err)
	}
}

// check verifies that the block's commands and their flags exist.
func (b block) check(t *testing.T) {
	t.Helper()
	makefile, err := os.ReadFile("../../Makefile")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range b.commands {
		plain, _, _ := strings.Cut(e.command, " | ")
		words, err := shellwords.Parse(plain)
		if err != nil || len(words) == 0 {
			t.Errorf("%s: %v", e.at, err)
			continue
		}
		switch words[0] {
		case "muster":
			if err := validateCommand(words[1:]); err != nil {
				t.Errorf("%s: %v", e.at, err)
			}
		case "make":
			for _, target := range words[1:] {
				if !strings.Contains(string(makefile), "\n"+target+":") {
					t.Errorf("%s: the Makefile has no target %q", e.at, target)
				}
			}
		}
	}
}

// validateCommand validates a command line without running it.
func validateCommand(args []string) error {
	cmd, rest, err := newRoot().Traverse(args)
	if err != nil {
		return err
	}
	err = cmd.Flags().ParseAll(rest, func(f *pflag.Flag, value string) error {
		if err := cmd.Flags().Set(f.Name, value); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil // the user is expected to supply that file
	})
	if err != nil {
		return err
	}
	return cmd.ValidateArgs(cmd.Flags().Args())
}

// reader runs a page's examples, one command at a time.
type reader struct {
	ctx     context.Context
	cluster *cluster.Cluster
	join    []string          // the most recently printed join command
	files   map[string]string // redirected output, by file name
}

// redirection matches every line. Its groups are the command, an optional "<" or ">", and the file name.
var redirection = regexp.MustCompile(`^(.*?)(?: ([<>]) ([\w.]+))?$`)

// joinCommandPattern matches a printed join command.
var joinCommandPattern = regexp.MustCompile(`(?m)^ *muster (swarm join --token \S+ \S+)$`)

func (r *reader) try(t *testing.T, b block) {
	t.Helper()
	on := r.cluster.Nodes[b.on]
	if on == nil {
		t.Fatalf("%s: unknown node %s; mark a block that must not run with %q", b.commands[0].at, b.on, onRealMachines)
	}
	if b.lost != "" {
		r.cluster.PowerOff(r.cluster.Nodes[b.lost])
		time.Sleep(time.Second) // until the other nodes have detected it
	}
	for _, e := range b.commands {
		line, input := e.piped()
		redirect := redirection.FindStringSubmatch(line)
		if redirect[2] == "<" {
			input = r.files[redirect[3]]
		}
		words, err := shellwords.Parse(redirect[1])
		if err != nil || len(words) == 0 || words[0] != "muster" {
			t.Fatalf("%s: only muster commands can run; mark a block that has other commands with %q", e.at, onRealMachines)
		}
		args := words[1:]
		if strings.Contains(e.command, "swarm join ") {
			args = r.join
		}
		got := on.MusterWith(r.ctx, input, args...)
		if redirect[2] == ">" {
			r.files[redirect[3]], got.Out = got.Out, ""
		}
		text := got.Out + got.Err
		if got.Status != e.status {
			t.Fatalf("%s: exit status %d, want %d:\n%s", e.at, got.Status, e.status, text)
		}
		if len(e.output) > 0 && !outputPattern(e.output).MatchString(text) {
			t.Fatalf("%s: the page shows\n%s\nbut the command printed\n%s", e.at, strings.Join(e.output, "\n"), text)
		}
		if m := joinCommandPattern.FindStringSubmatch(text); m != nil {
			r.join = strings.Fields(m[1])
		}
	}
}

// piped returns the command to run and the input that a preceding printf pipes into it.
func (e example) piped() (line, input string) {
	writes, line, _ := strings.Cut(e.command, " | ")
	if words, err := shellwords.Parse(writes); err == nil && len(words) == 2 && words[0] == "printf" {
		return line, words[1]
	}
	return e.command, ""
}

var spaces = regexp.MustCompile(` +`)

// outputPattern returns a regexp that matches the output shown on a page.
func outputPattern(lines []string) *regexp.Regexp {
	pattern := `^`
	for _, line := range lines {
		if line == "…" {
			pattern += `(?:.*\n)*`
			continue
		}
		line = spaces.ReplaceAllString(regexp.QuoteMeta(strings.TrimSpace(line)), ` +`)
		pattern += ` *` + strings.ReplaceAll(line, "…", `.*`) + ` *\n`
	}
	return regexp.MustCompile(pattern + `$`)
}

// TestDaemonOptions checks that docs/reference/daemon.md lists exactly the daemon's options.
func TestDaemonOptions(t *testing.T) {
	text, err := os.ReadFile("../../docs/reference/daemon.md")
	if err != nil {
		t.Fatal(err)
	}
	told := make(map[string]bool)
	for line := range strings.Lines(string(text)) {
		if cells := strings.Split(line, "|"); len(cells) > 2 {
			for _, option := range regexp.MustCompile("`--([a-z-]+)`").FindAllStringSubmatch(cells[1], -1) {
				told[option[1]] = true
			}
		}
	}
	told["config"] = strings.Contains(string(text), "`--config FILE`")
	flags := daemon.NewCommand("test").Flags()
	flags.VisitAll(func(f *pflag.Flag) {
		if !told[f.Name] {
			t.Errorf("docs/reference/daemon.md does not document --%s", f.Name)
		}
	})
	for name := range told {
		if flags.Lookup(name) == nil {
			t.Errorf("docs/reference/daemon.md documents --%s, which does not exist", name)
		}
	}
}
