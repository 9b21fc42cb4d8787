package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"unicode/utf8"
)

// embeddedFiles is a template for "go list" that prints the embedded files of the clone's own packages.
const embeddedFiles = `{{if and .Module (or .Module.Main .Module.Replace)}}{{range .EmbedFiles}}{{$.Dir}}/{{.}}{{"\n"}}{{end}}{{end}}`

// prepareSources loads all packages, which downloads their modules and checks the version of Go. It then writes the
// overlay that gives embedded text files Unix line endings.
func (b *builder) prepareSources(ctx context.Context, targets []target) error {
	replace := make(map[string]string)
	for _, t := range targets {
		files, err := b.goOutput(ctx, t.platform, t.Module, "list", "-deps", "-tags", t.Tags, "-f", embeddedFiles, t.Package)
		if err != nil {
			return fmt.Errorf("cannot load the sources of %s, so nothing was compiled: %w", t.Name, err)
		}
		for line := range strings.Lines(files) {
			if err := b.addToOverlay(replace, filepath.Clean(strings.TrimSpace(line))); err != nil {
				return err
			}
		}
	}
	overlay, err := json.Marshal(struct{ Replace map[string]string }{replace})
	if err != nil {
		return err
	}
	b.overlay = filepath.Join(b.staging, "overlay.json")
	return os.WriteFile(b.overlay, overlay, 0o600)
}

// addToOverlay replaces a text file that has CRLF line endings.
func (b *builder) addToOverlay(replace map[string]string, path string) error {
	data, err := os.ReadFile(path)
	if err != nil || replace[path] != "" || !isCRLFText(data) {
		return err
	}
	replace[path] = filepath.Join(b.staging, "embedded-"+strconv.Itoa(len(replace)))
	return os.WriteFile(replace[path], bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n")), 0o600)
}

// isCRLFText reports whether data is text in which every line ends with CRLF, as after git's conversion.
func isCRLFText(data []byte) bool {
	lines := bytes.Count(data, []byte("\n"))
	isText := utf8.Valid(data) && !bytes.Contains(data, []byte{0})
	return isText && lines > 0 && bytes.Count(data, []byte("\r\n")) == lines
}
