package frontend

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/docker/cli/cli/config"
	"github.com/spf13/cobra"
)

func TestPruneRejectsMalformedFilters(t *testing.T) {
	defer config.SetDir(config.Dir())
	config.SetDir(t.TempDir())
	for content, valid := range map[string]bool{
		``:                                  true,
		`{"pruneFilters":["label!=keep"]}`:  true,
		`{"pruneFilters":["label!=keep"],}`: false,
		`{"pruneFilters":"label!=keep"}`:    false,
		`{"pruneFilters":["keep"]}`:         false,
	} {
		if err := os.WriteFile(filepath.Join(config.Dir(), config.ConfigFileName), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		for name, want := range map[string]bool{"prune": valid, "ls": true} {
			ran := false
			root := Root(Group("container", "", &cobra.Command{Use: name, RunE: func(*cobra.Command, []string) error {
				ran = true
				return nil
			}}))
			root.SetArgs([]string{"container", name})
			if err := root.Execute(); ran != want || (err == nil) != want {
				t.Errorf("%s with %s: ran = %t, error %v; want ran = %t", name, content, ran, err, want)
			}
		}
	}
}
