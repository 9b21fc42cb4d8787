package frontend

import (
	"slices"
	"testing"
	"time"

	"github.com/spf13/cobra"
)

func TestFlagsAcceptDays(t *testing.T) {
	cmd := &cobra.Command{Use: "logs", Run: func(*cobra.Command, []string) {}}
	interval, since := cmd.Flags().Duration("health-interval", 0, ""), cmd.Flags().String("since", "", "")
	name, filters := cmd.Flags().String("name", "", ""), cmd.Flags().StringArray("filter", nil, "")
	root := Root(Group("container", "", cmd))
	root.SetArgs([]string{"container", "logs", "--health-interval=1d", "--since=7d", "--name=7d", "--filter=until=2d", "--filter=id=2d"})
	if err := root.Execute(); err != nil {
		t.Fatal(err)
	}
	if *interval != 24*time.Hour || *since != "168h" || *name != "7d" || !slices.Equal(*filters, []string{"until=48h", "id=2d"}) {
		t.Errorf("got %v, %q, %q and %q", *interval, *since, *name, *filters)
	}
}
