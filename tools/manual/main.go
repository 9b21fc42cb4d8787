// Command manual writes muster's man pages and shell completions, laid out as in /usr/share. It is
// a separate binary so that muster does not link a Markdown converter.
//
//	manual VERSION DIR
//
// The date of the pages is SOURCE_DATE_EPOCH, if that is set.
package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"

	"github.com/muster/muster/cli"
	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/daemon"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "manual:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 2 {
		return errors.New("usage: manual VERSION DIR")
	}
	version, dir := args[0], args[1]
	// The pages must not show defaults that come from the environment of the build.
	env, _ := command.NewEnv(os.Stdin, os.Stdout, os.Stderr, version)
	env.LookupEnv = func(string) (string, bool) { return "", false }
	root := cli.Root(env, daemon.NewCommand(version))
	root.DisableAutoGenTag = true
	toMarkdown(root)
	for name, write := range map[string]func(path string) error{
		"bash-completion/completions/muster":    func(path string) error { return root.GenBashCompletionFileV2(path, true) },
		"fish/vendor_completions.d/muster.fish": func(path string) error { return root.GenFishCompletionFile(path, true) },
		"zsh/site-functions/_muster":            root.GenZshCompletionFile,
		"man/man1/muster.1": func(path string) error {
			return doc.GenManTree(root, &doc.GenManHeader{Source: "muster " + version, Manual: "muster manual"}, filepath.Dir(path))
		},
	} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := write(path); err != nil {
			return fmt.Errorf("write %s: %w", path, err)
		}
	}
	return nil
}

// markup matches the characters that are special in Markdown.
var markup = regexp.MustCompile("[\\\\`*_<>\\[\\]]")

func escape(text string) string { return markup.ReplaceAllString(text, `\$0`) }

// toMarkdown converts the help text of cmd and its subcommands to Markdown. The help is plain text, but
// cobra parses it as Markdown. Without the conversion, asterisks would be dropped and table rows merged.
func toMarkdown(cmd *cobra.Command) {
	paragraphs := strings.Split(cmd.Long, "\n\n")
	for i, p := range paragraphs {
		if strings.Contains("\n"+p, "\n  ") {
			paragraphs[i] = "```\n" + p + "\n```"
		} else {
			paragraphs[i] = escape(p)
		}
	}
	cmd.Long = strings.Join(paragraphs, "\n\n")
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) { f.Usage = escape(f.Usage) })
	for _, sub := range cmd.Commands() {
		toMarkdown(sub)
	}
}
