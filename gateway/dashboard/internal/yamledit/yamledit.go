// Package yamledit inserts text into a YAML document, and leaves every other byte as it is. Encoding a parsed document
// again would change its quotes, indentation and blank lines.
package yamledit

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// ErrShared means that an insertion would affect other parts of the document.
var ErrShared = errors.New("this part of the file is shared through an anchor, a merge key or extends")

var errLayout = errors.New("the layout of the file is not supported")

// Prepend inserts a scalar at the start of a list. The keys in base must lead to a mapping. The keys in path lead from
// there to the list, and are created if they are missing. The text must have LF line endings.
//
// The caller must check the meaning of the result, because Prepend does not follow merge keys or the uses of an anchor.
func Prepend(text string, base, path []string, item string) (string, error) {
	var document yaml.Node
	if err := yaml.Unmarshal([]byte(text), &document); err != nil || len(document.Content) == 0 {
		return "", errLayout
	}
	var key *yaml.Node
	node, missing := document.Content[0], slices.Concat(base, path)
	for len(missing) > 0 {
		childKey, child := lookup(node, missing[0])
		if child == nil {
			break
		}
		key, node, missing = childKey, child, missing[1:]
	}
	lines := strings.Split(text, "\n")
	switch {
	case node.Kind == yaml.AliasNode:
		return "", ErrShared
	case len(missing) > len(path):
		return "", fmt.Errorf("the file has no key %s", strings.Join(base, "."))
	case node.Kind == yaml.ScalarNode || node.Line > len(lines):
		return "", errLayout
	case node.Style&yaml.FlowStyle != 0:
		return insertFlow(lines, node, missing, item)
	}
	return insertBlock(lines, key, missing, item), nil
}

func lookup(mapping *yaml.Node, name string) (key, value *yaml.Node) {
	for i := 0; mapping.Kind == yaml.MappingNode && i+1 < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == name {
			return mapping.Content[i], mapping.Content[i+1]
		}
	}
	return nil, nil
}

// insertFlow inserts the missing keys and the item after the opening bracket of a collection.
func insertFlow(lines []string, node *yaml.Node, missing []string, item string) (string, error) {
	entry := item
	if len(missing) > 0 {
		entry = strings.Join(missing, ": {") + ": [" + item + "]" + strings.Repeat("}", len(missing)-1)
	}
	if len(node.Content) > 0 {
		entry += ", "
	}
	line := []rune(lines[node.Line-1])
	// The position of a node is that of its anchor or tag, if it has one.
	for i := node.Column - 1; i < len(line); i++ {
		if line[i] == '{' || line[i] == '[' {
			lines[node.Line-1] = string(line[:i+1]) + entry + string(line[i+1:])
			return strings.Join(lines, "\n"), nil
		}
	}
	return "", errLayout
}

// insertBlock inserts the missing keys and the item below the key of a collection. The end of a collection is harder to
// find, and a comment there may belong to the next key.
func insertBlock(lines []string, key *yaml.Node, missing []string, item string) string {
	indent := key.Column - 1
	for _, line := range lines[key.Line:] {
		if content := strings.TrimLeft(line, " "); strings.TrimSpace(content) != "" && content[0] != '#' {
			indent = len(line) - len(content)
			break
		}
	}
	step := max(indent-(key.Column-1), 1)
	var added []string
	for _, name := range missing {
		added = append(added, strings.Repeat(" ", indent)+name+":")
		indent += step
	}
	added = append(added, strings.Repeat(" ", indent)+"- "+item)
	return strings.Join(slices.Insert(lines, key.Line, added...), "\n")
}
