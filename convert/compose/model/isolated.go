package model

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"gopkg.in/yaml.v3"

	"github.com/muster/muster/internal/errtext"
)

// This file implements Options.Isolated.

const (
	// isolatedName is the name of an isolated file in messages.
	isolatedName = "compose.yaml"
	// maxExpanded limits the size of an isolated file after its aliases and variables are expanded, in bytes.
	maxExpanded = 8 << 20
)

// ErrIsolated is the reason why an isolated file cannot refer to another file.
var ErrIsolated = errors.New("a pasted compose file cannot refer to local files")

// readIsolated is the counterpart of readInput. It reads neither .env nor the files that variables name.
func (m *Model) readIsolated() (err error) {
	m.details.Environment, m.details.WorkingDir = types.NewMapping(m.options.Environ), m.options.Dir
	if m.details.ConfigFiles, err = readFiles(m.options, []string{"-"}); err != nil {
		return errtext.Invalidf("compose file: %w", err)
	}
	f := &m.details.ConfigFiles[0]
	if f.Filename = isolatedName; len(f.Content) == 0 { // compose-go opens a file that has no content
		return errtext.Invalidf("the compose file is empty")
	}
	return nil
}

// noFiles is a resource loader of compose-go. It precedes the loader of local files and rejects every path.
type noFiles struct{}

func (noFiles) Accept(string) bool                           { return true }
func (noFiles) Load(context.Context, string) (string, error) { return "", ErrIsolated }
func (noFiles) Dir(string) string                            { return "" }

// rejectOtherFiles reports the keys that name other compose files. mergeErr is compose-go's error.
func (m *Model) rejectOtherFiles(mergeErr error) {
	for _, include := range get("include", m.sources.find(m.Root())...) {
		m.fail(include.position(), fmt.Sprintf("include: %v: paste the content of the included files", ErrIsolated))
	}
	if m.Failures() == 0 && m.Root().Has("include") { // the key is written as an alias
		m.Root().Get("include").Errorf("%v", ErrIsolated)
	}
	m.sources.eachScalar(func(path string, n node) {
		if errors.Is(mergeErr, ErrIsolated) && strings.HasSuffix(path, ".extends.file") {
			m.fail(n.position(), fmt.Sprintf("%s: %v: extend a service of the same file", path, ErrIsolated))
		}
	})
}

var variableName = regexp.MustCompile(`\$\{?(\w+)`)

// checkExpandedSize rejects a small file that aliases or variables would expand to a huge one, because a server loads
// isolated files. The file must not have alias cycles.
func (m *Model) checkExpandedSize() error {
	if !m.options.Isolated {
		return nil
	}
	sizes := make(map[*yaml.Node]int)
	var sizeOf func(n *yaml.Node) int
	sizeOf = func(n *yaml.Node) int {
		if n.Alias != nil {
			n = n.Alias
		}
		if size, ok := sizes[n]; ok {
			return size
		}
		size := 1 + len(n.Value)
		for _, match := range variableName.FindAllStringSubmatch(n.Value, -1) {
			size = min(size+len(m.details.Environment[match[1]]), maxExpanded+1)
		}
		for _, child := range n.Content {
			size = min(size+sizeOf(child), maxExpanded+1)
		}
		sizes[n] = size
		return size
	}
	total := 0
	for _, doc := range m.sources.roots {
		if total += sizeOf(doc.Node); total > maxExpanded {
			return errtext.Invalidf("%s: its aliases and variables expand to more than %d MiB", isolatedName, maxExpanded>>20)
		}
	}
	return nil
}
