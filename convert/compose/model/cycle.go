package model

import "gopkg.in/yaml.v3"

// refuseAliasCycles reports each alias that appears inside its own anchor. compose-go takes minutes
// to fail on such an alias if it is merged with "<<".
func (m *Model) refuseAliasCycles() {
	s := &sources{details: m.details}
	s.index()
	open := make(map[*yaml.Node]bool)
	var visit func(file string, n *yaml.Node)
	visit = func(file string, n *yaml.Node) {
		if open[n.Alias] {
			m.fail(position{file, n.Line}, "invalid YAML: *"+n.Value+" is used inside its own anchor")
		}
		open[n] = true
		for _, child := range n.Content {
			visit(file, child)
		}
		delete(open, n)
	}
	for file, docs := range s.files {
		for _, doc := range docs {
			visit(file, doc.Node)
		}
	}
}
