package model

import (
	"cmp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// node is a value as written in one file.
type node struct {
	*yaml.Node
	file string
	dir  string // base for its relative paths
	line int    // line of its key, if it has one
}

func (n node) position() position { return position{n.file, n.line} }

// at returns another node of the same file, with an alias resolved.
func (n node) at(value *yaml.Node, line int) node {
	n.Node, n.line = resolve(value), line
	return n
}

func resolve(n *yaml.Node) *yaml.Node { return cmp.Or(n.Alias, n) }

// items returns the items of a sequence, or else n itself.
func (n node) items() (items []node) {
	if n.Kind != yaml.SequenceNode {
		return []node{n}
	}
	for _, item := range n.Content {
		items = append(items, n.at(item, item.Line))
	}
	return items
}

// get returns the values of a key in nodes. A node's own values come before values merged with
// "<<". A sequence item KEY or KEY=VALUE counts as a value.
func get(key string, nodes ...node) (found []node) {
	seen := make(map[*yaml.Node]bool)
	for _, n := range nodes {
		found = append(found, n.lookup(key, seen)...)
	}
	return found
}

func (n node) lookup(key string, seen map[*yaml.Node]bool) (found []node) {
	if seen[n.Node] {
		return nil
	}
	seen[n.Node] = true
	if n.Kind != yaml.MappingNode {
		for _, item := range n.items() {
			if name, _, _ := strings.Cut(item.Value, "="); name == key {
				found = append(found, item)
			}
		}
		return found
	}
	var merged []node
	for i := 0; i+1 < len(n.Content); i += 2 {
		switch value := n.at(n.Content[i+1], n.Content[i].Line); resolve(n.Content[i]).Value {
		case key:
			found = append(found, value)
		case "<<":
			merged = append(merged, value.items()...)
		}
	}
	for _, base := range merged {
		found = append(found, base.lookup(key, seen)...)
	}
	return found
}

// walk visits each scalar in n with its key path. It does not follow aliases.
func (n node) walk(path string, visit func(path string, n node)) {
	if n.Kind == yaml.ScalarNode {
		visit(strings.TrimPrefix(path, "."), n)
	}
	for i, child := range n.Content {
		switch {
		case child.Alias != nil:
		case n.Kind != yaml.MappingNode:
			n.at(child, child.Line).walk(path, visit)
		case i%2 == 1:
			n.at(child, child.Line).walk(path+"."+n.Content[i-1].Value, visit)
		}
	}
}
