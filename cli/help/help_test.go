package help

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/muster/muster/convert/flags"
)

// TestLayout covers aliases, option groups and global options.
func TestLayout(t *testing.T) {
	root := &cobra.Command{Use: "root", Short: "Do things"}
	flags.Default(flags.Var(root.PersistentFlags(), "speed", "", "how fast to go", flags.Count, func(uint32) {}), "3")
	sub := &cobra.Command{Use: "sub ARG", Aliases: []string{"under"}, Short: "Do one thing", Run: func(*cobra.Command, []string) {}}
	sub.DisableFlagsInUseLine = true
	sub.Flags().SortFlags = false
	flags.Group(flags.Var(sub.Flags(), "zeal", "", "of a group", flags.Text, func(string) {}), "spirit")
	flags.Group(flags.Var(sub.Flags(), "ardour", "", "of the same group", flags.Text, func(string) {}), "spirit")
	flags.Group(flags.Var(sub.Flags(), "cost", "", "of another", flags.Text, func(string) {}), "money")
	flags.Repeatable(flags.Var(sub.Flags(), "name", "n", "of none", flags.Text, func(string) {}))
	root.AddCommand(sub)
	Install(root, func() int { return 80 })

	var out strings.Builder
	root.SetOut(&out)
	root.SetArgs([]string{"sub", "--help"})
	if err := root.Execute(); err != nil {
		t.Fatal(err)
	}
	want := `Usage: root sub ARG
Aliases: under

Do one thing.

Options:
  -n, --name string   of none (repeatable)

Spirit options:
      --ardour string   of the same group
      --zeal string     of a group

Money options:
      --cost string   of another

Global options:
  -h, --help         show help for a command
      --speed uint   how fast to go (default 3)
`
	if out.String() != want {
		t.Errorf("help:\n%s\nwant:\n%s", out.String(), want)
	}
	out.Reset()
	root.SetArgs([]string{"--help"})
	if err := root.Execute(); err != nil || !strings.Contains(out.String(), "\nCommands:\n") || !strings.Contains(out.String(), "  sub          Do one thing\n") {
		t.Errorf("root help (error %v):\n%s", err, out.String())
	}
}
