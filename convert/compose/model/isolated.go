package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
	"gopkg.in/yaml.v3"

	"github.com/muster/muster/internal/errtext"
)

// This file implements Options.Isolated.

const (
	// isolatedName is the name of an isolated file in messages.
	isolatedName = "compose.yaml"
	// maxExpanded limits the size of an isolated file after its aliases, variables and port ranges are expanded, in bytes.
	maxExpanded = 8 << 20
	// portSize is the approximate memory that one port of a range takes in the merged model, in bytes.
	portSize = 512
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

var (
	variableName = regexp.MustCompile(`\$\{?(\w+)`)
	portRange    = regexp.MustCompile(`(\d{1,5})-(\d{1,5})\D*$`)
)

// expansion computes the approximate size in bytes of YAML values after expansion, up to just over maxExpanded.
type expansion struct {
	variables types.Mapping
	sizes     map[expandedNode]int
}

// expandedNode is a value, and whether it is part of a list of ports.
type expandedNode struct {
	*yaml.Node
	inPorts bool
}

func (e expansion) size(n expandedNode) int {
	n.Node = cmp.Or(n.Alias, n.Node)
	if size, ok := e.sizes[n]; ok {
		return size
	}
	size := 1 + len(n.Value)
	for _, match := range variableName.FindAllStringSubmatch(n.Value, -1) {
		size = min(size+len(e.variables[match[1]]), maxExpanded+1)
	}
	if n.inPorts && size <= maxExpanded {
		text, _ := template.Substitute(n.Value, e.variables.Resolve) // the merge reports errors
		if match := portRange.FindStringSubmatch(text); match != nil {
			first, _ := strconv.Atoi(match[1])
			last, _ := strconv.Atoi(match[2])
			size += portSize * max(last-first, 0)
		}
	}
	for i, child := range n.Content {
		inPorts := n.inPorts || n.Kind == yaml.MappingNode && i%2 == 1 && cmp.Or(n.Content[i-1].Alias, n.Content[i-1]).Value == "ports"
		size = min(size+e.size(expandedNode{child, inPorts}), maxExpanded+1)
	}
	e.sizes[n] = size
	return size
}

// checkExpandedSize rejects a small isolated file that would expand to a huge one, because a server loads it. The file
// must not have alias cycles.
func (m *Model) checkExpandedSize() error {
	if !m.options.Isolated {
		return nil
	}
	e, total := expansion{m.details.Environment, make(map[expandedNode]int)}, 0
	for _, doc := range m.sources.roots {
		if total += e.size(expandedNode{Node: doc.Node}); total > maxExpanded {
			return errtext.Invalidf("%s: its aliases, variables and port ranges expand to more than %d MiB", isolatedName, maxExpanded>>20)
		}
	}
	return nil
}
