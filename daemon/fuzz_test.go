package daemon

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/spf13/pflag"
)

// FuzzConfigFile: no input causes a panic.
func FuzzConfigFile(f *testing.F) {
	f.Add([]byte("name: a\nlabel: [a=b]\nx: &x {a: b}\ny: *x\n"))
	set := pflag.NewFlagSet("daemon", pflag.ContinueOnError)
	new(Config).AddFlags(set)
	f.Fuzz(func(t *testing.T, b []byte) {
		path := filepath.Join(t.TempDir(), "daemon.yaml")
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		_, _ = readFile(path, true, set)
	})
}
