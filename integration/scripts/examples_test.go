package scripts

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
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
	"github.com/muster/muster/integration/internal/manual"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

// newCluster marks the place in a page from which its examples run on a new cluster.
const newCluster = "<!-- new cluster -->"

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
				runBlocks(t, manual.Read(t, name, part, isCommandLine))
			})
		}
	}
}

// runBlocks runs blocks in order on one new cluster.
func runBlocks(t *testing.T, blocks []manual.Block) {
	t.Helper()
	for _, b := range blocks {
		if b.On == manual.Real {
			checkBlock(t, b)
		}
		if b.File == daemon.DefaultConfigFile {
			checkDaemonConfig(t, b)
		}
	}
	blocks = slices.DeleteFunc(blocks, func(b manual.Block) bool { return b.On == manual.Real })
	if !slices.ContainsFunc(blocks, func(b manual.Block) bool { return b.File == "" }) {
		return
	}
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2, Idle: 3, Mixed: true, Generic: genericResources(), Devices: nodeDevices()}, func(ctx context.Context, c *cluster.Cluster) {
		for _, n := range c.Nodes {
			n.Runtime.Script("app:broken", executortest.Behaviour{ExitAfter: time.Second, Exit: executor.Exit{Code: 1}})
			n.Runtime.Script("import:1.0", executortest.Behaviour{ExitAfter: time.Second})
			n.Runtime.ScriptService("shop_migrate", "app:1.0", executortest.Behaviour{ExitAfter: time.Second})
		}
		cluster.SetUsage(c, "storefront", cluster.Usage{Cores: 0.5, MemoryBytes: 64 << 20, Received: 2000, Sent: 50000})
		c.WorkDir = c.T().TempDir()
		r := &reader{ctx: ctx, cluster: c, files: make(map[string]string)}
		for _, b := range blocks {
			if b.File != "" {
				b.Write(c.T(), c.WorkDir)
			} else {
				r.try(c.T(), b)
			}
		}
	})
}

// isCommandLine distinguishes a command from a sentence that starts with the word "muster".
func isCommandLine(line string) bool {
	words := strings.Fields(line)
	return len(words) > 1 && (strings.HasPrefix(words[1], "-") || slices.ContainsFunc(newRoot().Commands(), func(c *cobra.Command) bool {
		return c.Name() == words[1] || c.HasAlias(words[1])
	}))
}

func newRoot() *cobra.Command {
	env := &command.Env{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard, Now: time.Now}
	root := cli.Root(env, daemon.NewCommand("test"))
	root.InitDefaultCompletionCmd()
	return root
}

// checkBlock verifies that the block's commands and their flags exist.
func checkBlock(t *testing.T, b manual.Block) {
	t.Helper()
	for _, e := range b.Commands {
		plain, _, _ := strings.Cut(e.Command, " | ")
		words, err := shellwords.Parse(plain)
		if err != nil || len(words) == 0 {
			t.Errorf("%s: %v", e.At, err)
			continue
		}
		switch words[0] {
		case "muster":
			if err := validateCommand(words[1:]); err != nil {
				t.Errorf("%s: %v", e.At, err)
			}
		case "make":
			dryRun := exec.Command("make", append([]string{"--dry-run"}, words[1:]...)...)
			dryRun.Dir, dryRun.Env = "../..", []string{"PATH=" + os.Getenv("PATH"), "HOME=" + os.Getenv("HOME")}
			if out, err := dryRun.CombinedOutput(); err != nil {
				t.Errorf("%s: %v\n%s", e.At, err, out)
			}
		}
	}
}

// checkDaemonConfig verifies that the daemon can read the block as its configuration file.
func checkDaemonConfig(t *testing.T, b manual.Block) {
	t.Helper()
	dir := t.TempDir()
	b.Write(t, dir)
	env := map[string]string{"MUSTER_CONFIG": filepath.Join(dir, b.File)}
	if err := daemon.Fill(daemon.NewCommand("test").Flags(), func(name string) string { return env[name] }); err != nil {
		t.Error(err)
	}
}

// validateCommand validates a command line without running it.
func validateCommand(args []string) error {
	cmd, rest, err := newRoot().Traverse(args)
	if err != nil || cmd.DisableFlagParsing { // only the helper program has the flags of such a command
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

func (r *reader) try(t *testing.T, b manual.Block) {
	t.Helper()
	on := r.cluster.Nodes[b.On]
	if on == nil {
		t.Fatalf("%s: unknown node %s; mark a block that must not run with %q", b.Commands[0].At, b.On, manual.Real)
	}
	if b.Lost != "" {
		r.cluster.PowerOff(r.cluster.Nodes[b.Lost])
		time.Sleep(2 * time.Second) // wait until the other nodes have detected the loss
	}
	for _, e := range b.Commands {
		line, input := piped(e)
		redirect := redirection.FindStringSubmatch(line)
		if redirect[2] == "<" {
			input = r.files[redirect[3]]
		}
		words, err := shellwords.Parse(redirect[1])
		if err != nil || len(words) == 0 || words[0] != "muster" {
			t.Fatalf("%s: only muster commands can run; mark a block that has other commands with %q", e.At, manual.Real)
		}
		args := words[1:]
		if strings.Contains(e.Command, "swarm join ") {
			args = r.join
		}
		got := on.MusterWith(r.ctx, input, args...)
		if redirect[2] == ">" {
			r.files[redirect[3]], got.Out = got.Out, ""
		}
		text := got.Out + got.Err
		e.Check(t, got.Status, text)
		if m := joinCommandPattern.FindStringSubmatch(text); m != nil {
			r.join = strings.Fields(m[1])
		}
	}
}

// piped returns the command to run and the input that a preceding printf pipes into it.
func piped(e manual.Example) (line, input string) {
	writes, line, _ := strings.Cut(e.Command, " | ")
	if words, err := shellwords.Parse(writes); err == nil && len(words) == 2 && words[0] == "printf" {
		return line, words[1]
	}
	return e.Command, ""
}
