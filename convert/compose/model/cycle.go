package model

import (
	"fmt"

	"go.yaml.in/yaml/v3"
)

// maxDepth limits the nesting of YAML values, because merge time grows faster than linearly with depth.
const maxDepth = 100

// rejectAliasCycles reports each alias that appears inside its own anchor. compose-go takes minutes to fail on such
// an alias if it is merged with "<<". rejectAliasCycles also reports nesting beyond maxDepth.
func (m *Model) rejectAliasCycles() {
	m.sources.index()
	open := make(map[*yaml.Node]bool)
	var visit func(file string, n *yaml.Node)
	visit = func(file string, n *yaml.Node) {
		if open[n.Alias] {
			m.fail(position{file, n.Line}, "invalid YAML: *"+n.Value+" is used inside its own anchor")
		}
		if len(open) == maxDepth && len(n.Content) > 0 {
			m.fail(position{file, n.Line}, fmt.Sprintf("values are nested more than %d levels deep", maxDepth))
			return
		}
		open[n] = true
		for _, child := range n.Content {
			visit(file, child)
		}
		delete(open, n)
	}
	for file, docs := range m.sources.files {
		for _, doc := range docs {
			visit(file, doc.Node)
		}
	}
}
