package crun

import (
	_ "embed"
	"os"
	"strings"

	"github.com/muster/muster/internal/atomicfile"
)

//go:embed wrapper.sh
var wrapperTemplate string

// writeWrapper writes the script through which shims call crun. It keeps a script that is up to date, so that the
// daemon can restart on a full disk.
func (c Config) writeWrapper() error {
	script := strings.Replace(wrapperTemplate, "@CRUN@", strings.ReplaceAll(c.Path, "'", `'\''`), 1)
	if old, err := os.ReadFile(c.Wrapper); err != nil || string(old) != script {
		if err := atomicfile.Write(c.Wrapper, []byte(script)); err != nil {
			return err
		}
	}
	return os.Chmod(c.Wrapper, 0o700)
}
