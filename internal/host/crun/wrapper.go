package crun

import (
	"bytes"
	"crypto/sha256"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/muster/muster/internal/atomicfile"
)

//go:embed wrapper.sh
var wrapperTemplate string

// WriteWrapper writes a script to dir that calls the crun at path, and returns the script's path. Shims call the script
// for as long as their containers run. It is named after its content, so selecting another crun does not affect them.
func WriteWrapper(dir, path string) (string, error) {
	script := []byte(strings.Replace(wrapperTemplate, "@CRUN@", strings.ReplaceAll(path, "'", `'\''`), 1))
	wrapper := filepath.Join(dir, fmt.Sprintf("crun-%.6x", sha256.Sum256(script)))
	// Keep an intact script, so that the daemon can restart on a full disk.
	if old, err := os.ReadFile(wrapper); err != nil || !bytes.Equal(old, script) {
		if err := atomicfile.Write(wrapper, script); err != nil {
			return "", err
		}
	}
	if err := os.Chmod(wrapper, 0o700); err != nil {
		return "", err
	}
	if _, err := exec.LookPath(wrapper); err != nil {
		return "", fmt.Errorf("%w: mount %s without noexec, or use runc", err, dir)
	}
	return wrapper, nil
}
