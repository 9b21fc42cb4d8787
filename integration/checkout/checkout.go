// Package checkout finds the repository in which tests and the demo run. The repository contains the files that tests
// pack into images, and the output of `make build`.
package checkout

import (
	"os"
	"path/filepath"
)

// Dir returns the root of the repository that contains the working directory, or the working
// directory if there is no repository.
func Dir() string {
	here, err := os.Getwd()
	if err != nil {
		return "."
	}
	for dir := here; ; dir = filepath.Dir(dir) {
		// go.mod does not mark the root, because modules are nested.
		if _, err := os.Stat(filepath.Join(dir, "RELEASES")); err == nil {
			return dir
		}
		if dir == filepath.Dir(dir) {
			return here
		}
	}
}
