package model

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"

	"github.com/muster/muster/internal/errtext"
)

// Sizes in bytes.
const (
	// maxExpanded limits the size of an isolated file (see Options.Isolated) after all its references are replaced with
	// copies.
	maxExpanded = 8 << 20
	// valueSize is the approximate memory of a value without its text. portSize is the same for one port of a range.
	valueSize, portSize = 32, 512
	// resetSize accounts for the time that compose-go takes to compare every value with a !reset or !override tag.
	resetSize = 32 << 10
)

var (
	variableName = regexp.MustCompile(`\$\{?(\w+)`)
	portRange    = regexp.MustCompile(`(\d{1,5})-(\d{1,5})\D*$`)
)

// checkExpandedSize rejects a small isolated file that would expand to a huge one. Isolated files are loaded on a
// server, whose memory must be protected. The file must not have alias cycles.
func (s *sources) checkExpandedSize() error {
	if !s.isolated {
		return nil
	}
	e := expansion{variables: s.details.Environment, sizes: make(map[expandedNode]int)}
	var total int
	for _, doc := range s.roots {
		total += e.size(expandedNode{Node: doc.Node})
	}
	// Count the copies only if the size is within the limit so far, because counting the copies follows aliases
	// without a cache.
	if total <= maxExpanded {
		total += e.copies(s.roots)
	}
	switch {
	case e.hasBinary:
		return errtext.Invalidf("%s: a pasted compose file cannot have !!binary values", isolatedName)
	case total > maxExpanded:
		return errtext.Invalidf("%s: its aliases, variables, port ranges and inherited settings expand to more than %d MiB", isolatedName, maxExpanded>>20)
	}
	return nil
}

// expansion computes the approximate size in bytes of YAML values after expansion, up to just over maxExpanded.
type expansion struct {
	variables types.Mapping
	sizes     map[expandedNode]int
	// hasBinary is set if a value is written in Base64. The encoding hides any variable references in the value.
	hasBinary bool
}

// expandedNode is a value, and whether it is part of a list of ports.
type expandedNode struct {
	*yaml.Node
	inPorts bool
}

func capped(size int) int { return min(size, maxExpanded+1) }

func (e *expansion) text(n *yaml.Node) string {
	text, _ := template.Substitute(n.Value, e.variables.Resolve) // the merge reports errors
	return text
}

// size returns the expanded size of n, including the expansion of aliases, variables and port ranges.
func (e *expansion) size(n expandedNode) int {
	n.Node = resolve(n.Node)
	if size, ok := e.sizes[n]; ok {
		return size
	}
	e.hasBinary = e.hasBinary || n.ShortTag() == "!!binary"
	size := capped(valueSize + len(n.Value) + quadraticCost(n.Node))
	for _, match := range variableName.FindAllStringSubmatch(n.Value, -1) {
		size = capped(size + len(e.variables[match[1]]))
	}
	if size <= maxExpanded {
		text := e.text(n.Node)
		// In "environment", a bare name expands to the value of that variable.
		size += len(e.variables[text])
		if match := portRange.FindStringSubmatch(text); n.inPorts && match != nil {
			first, _ := strconv.Atoi(match[1])
			last, _ := strconv.Atoi(match[2])
			size += portSize * max(last-first, 0)
		}
	}
	for i, child := range n.Content {
		inPorts := n.inPorts || n.Kind == yaml.MappingNode && i%2 == 1 && resolve(n.Content[i-1]).Value == "ports"
		size = capped(size + e.size(expandedNode{child, inPorts}))
	}
	e.sizes[n] = size
	return size
}

// quadraticCost estimates the cost of compose-go's superlinear steps. The cost is expressed as a size, so that it
// counts toward the size limit.
func quadraticCost(n *yaml.Node) (size int) {
	if n.Tag == "!reset" || n.Tag == "!override" {
		size = resetSize
	}
	if keys := len(n.Content) / 2; n.Kind == yaml.MappingNode {
		return size + keys*keys/16 // the search for duplicate keys
	}
	variables := strings.Count(n.Value, "$") - 2*strings.Count(n.Value, "$$")
	return size + variables*len(n.Value)/4 // each interpolation scans the whole value
}

// workload holds the size and counts of a service or job, including everything that it inherits through "extends".
type workload struct{ size, steps, mounts int }

// copies returns the size of the values that are duplicated during a load: the base services of "extends", the
// settings that pre_start steps inherit, and the volume's definition in each mount.
func (e *expansion) copies(docs []node) (total int) {
	var largestVolume int
	for _, volumes := range entries(get("volumes", docs...)) {
		largestVolume = max(largestVolume, e.sum(volumes))
	}
	for _, section := range []string{"services", "jobs"} {
		declared, resolved := entries(get(section, docs...)), make(map[string]workload)
		for name, own := range declared {
			w := e.workload(name, declared, resolved)
			withVolumes := capped(w.size + capped(w.mounts)*capped(largestVolume))
			total = capped(total + withVolumes*(1+w.steps) - e.sum(own))
		}
	}
	return total
}

func (e *expansion) workload(name string, declared map[string][]node, resolved map[string]workload) workload {
	if w, ok := resolved[name]; ok {
		return w
	}
	own := declared[name]
	steps := itemsOf(get("pre_start", own...))
	w := workload{e.sum(own), len(steps), len(itemsOf(get("volumes", append(steps, own...)...)))}
	resolved[name] = w // ends a cycle, which the merge reports
	for _, extends := range get("extends", own...) {
		for _, baseName := range longOrShort("service", extends) {
			base := e.workload(e.text(baseName.Node), declared, resolved)
			w = workload{capped(w.size + base.size), capped(w.steps + base.steps), capped(w.mounts + base.mounts)}
		}
	}
	resolved[name] = w
	return w
}

func (e *expansion) sum(nodes []node) (size int) {
	for _, n := range nodes {
		size += e.size(expandedNode{Node: n.Node})
	}
	return size
}

// entries returns the values of mappings by key, including the values that are merged with "<<".
func entries(mappings []node) map[string][]node {
	all := make(map[string][]node)
	for len(mappings) > 0 {
		n := mappings[0]
		mappings = mappings[1:]
		for i := 0; i+1 < len(n.Content); i += 2 {
			if key, value := resolve(n.Content[i]).Value, n.at(n.Content[i+1], 0); key == "<<" {
				mappings = append(mappings, value.items()...)
			} else {
				all[key] = append(all[key], value)
			}
		}
	}
	return all
}
