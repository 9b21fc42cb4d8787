// Package templateoutput lists the texts that a service's template can expand to, before the service has a task.
package templateoutput

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/template/parse"

	"github.com/muster/muster/proto/template"
)

// Unknown is the placeholder for a value of a task or a node, for the service's ID, and for a number or a boolean that a
// function returns. The value may be empty.
const Unknown = "\x00"

// maxBytes limits the size of all results and intermediate results of one template, and thereby the time.
const maxBytes = 2 << 20

// All returns every text that a template can expand to, and possibly more, because it evaluates no conditions.
// isComplete is false if the template is invalid or has too many results.
func All(text, service string, labels map[string]string) (outputs []string, isComplete bool) {
	tree := parse.New("")
	tree.Mode = parse.SkipFuncCheck
	trees := make(map[string]*parse.Tree)
	if _, err := tree.Parse(text, "", "", trees); err != nil {
		return nil, false
	}
	e := evaluator{service: service, labels: labels}
	outputs = e.node(trees[tree.Name].Root) // a definition with that name replaces an empty template
	return outputs, !e.hasFailed
}

// evaluator maps each part of a template to its possible values.
type evaluator struct {
	service string
	labels  map[string]string

	usedBytes int
	hasFailed bool
}

func (e *evaluator) node(n parse.Node) []string {
	switch n := n.(type) {
	case *parse.ListNode:
		return e.list(n)
	case *parse.IfNode:
		return e.union(e.list(n.List), e.list(n.ElseList))
	case *parse.ActionNode:
		return e.pipe(n.Pipe)
	case *parse.PipeNode:
		return e.pipe(n)
	case *parse.FieldNode:
		return []string{e.field(n.Ident)}
	case *parse.TextNode:
		return []string{string(n.Text)}
	case *parse.StringNode:
		return []string{n.Text}
	case *parse.BoolNode:
		return []string{strconv.FormatBool(n.True)}
	case *parse.NumberNode:
		printed, _ := template.New(template.Values{}).Expand("{{" + n.Text + "}}") // an overflow yields no name
		return []string{printed}
	}
	return e.fail()
}

func (e *evaluator) fail() []string {
	e.hasFailed = true
	return nil
}

// list accepts nil, which is a missing "else".
func (e *evaluator) list(l *parse.ListNode) []string {
	outputs := []string{""}
	if l == nil {
		return outputs
	}
	for _, n := range l.Nodes {
		outputs = e.product(outputs, e.node(n))
	}
	return outputs
}

func (e *evaluator) field(path []string) string {
	switch {
	case slices.Equal(path, []string{"Service", "Name"}):
		return e.service
	case len(path) == 3 && path[0] == "Service" && path[1] == "Labels":
		return e.labels[path[2]]
	}
	return Unknown
}

func (e *evaluator) pipe(p *parse.PipeNode) (values []string) {
	for i, command := range p.Cmds {
		function, isCall := command.Args[0].(*parse.IdentifierNode)
		if !isCall {
			values = e.node(command.Args[0])
			continue
		}
		var arguments [][]string
		for _, argument := range command.Args[1:] {
			arguments = append(arguments, e.node(argument))
		}
		if i > 0 {
			arguments = append(arguments, values)
		}
		readsLabel := function.Ident == "index" && len(arguments) == 2 && isLabels(command.Args[1])
		if readsLabel {
			values = e.label(arguments[1])
		} else {
			values = e.call(function.Ident, arguments)
		}
	}
	return values
}

func isLabels(n parse.Node) bool {
	field, isField := n.(*parse.FieldNode)
	return isField && slices.Equal(field.Ident, []string{"Service", "Labels"})
}

func (e *evaluator) call(function string, arguments [][]string) []string {
	switch function {
	case "and", "or":
		return e.union(arguments...)
	case "join":
		return e.join(arguments)
	case "index":
		return e.index(arguments)
	case "len", "not", "eq", "ne", "lt", "le", "gt", "ge":
		return []string{Unknown}
	}
	return e.fail()
}

// join takes the separator first.
func (e *evaluator) join(arguments [][]string) []string {
	if len(arguments) < 2 {
		return []string{""}
	}
	outputs := arguments[1]
	for _, part := range arguments[2:] {
		outputs = e.product(e.product(outputs, arguments[0]), part)
	}
	return outputs
}

// index returns its only argument, a label's value, or a byte of a string.
func (e *evaluator) index(arguments [][]string) []string {
	if len(arguments) < 2 {
		return e.union(arguments...)
	}
	return e.union(e.label(arguments[1]), []string{Unknown})
}

// label returns the values of the labels with some keys.
func (e *evaluator) label(keys []string) (values []string) {
	for _, key := range keys {
		if strings.Contains(key, Unknown) {
			return e.union(slices.Collect(maps.Values(e.labels)), []string{""})
		}
		values = append(values, e.labels[key])
	}
	return e.union(values)
}

func (e *evaluator) union(sets ...[]string) []string {
	values := slices.Concat(sets...)
	for _, v := range values {
		if !e.spend(len(v)) {
			return nil
		}
	}
	return values
}

// product appends each tail to each head.
func (e *evaluator) product(heads, tails []string) (outputs []string) {
	for _, head := range heads {
		for _, tail := range tails {
			if !e.spend(len(head) + len(tail)) {
				return nil
			}
			outputs = append(outputs, head+tail)
		}
	}
	return outputs
}

// spend accounts for a string, and reports whether the evaluation may continue.
func (e *evaluator) spend(length int) bool {
	const headerBytes = 16
	e.usedBytes += headerBytes + length
	e.hasFailed = e.hasFailed || e.usedBytes > maxBytes
	return !e.hasFailed
}
