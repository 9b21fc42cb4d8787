package template

import (
	"fmt"
	"slices"
	"strings"
	"text/template/parse"
)

// check rejects unsupported template constructs, even in branches that are not taken.
func (v Values) check(n parse.Node) error {
	switch n := n.(type) {
	case *parse.ListNode:
		return each(v, n.Nodes)
	case *parse.ActionNode:
		return v.checkPipe(n.Pipe)
	case *parse.IfNode:
		parts := []parse.Node{n.Pipe, n.List}
		if n.ElseList != nil {
			parts = append(parts, n.ElseList)
		}
		return each(v, parts)
	case *parse.PipeNode:
		return v.checkPipe(n)
	case *parse.CommandNode:
		return each(v, n.Args)
	case *parse.IdentifierNode:
		if !slices.Contains(strings.Fields(functions), n.Ident) && v.calls[n.Ident] == nil {
			return fmt.Errorf("unknown function %s: use one of %s", n.Ident, functions)
		}
	case *parse.FieldNode:
		return v.checkField(n)
	case *parse.TextNode, *parse.StringNode, *parse.NumberNode, *parse.BoolNode:
	default:
		return fmt.Errorf("%s cannot be used: only fields, strings, functions, if and else are supported", n)
	}
	return nil
}

func (v Values) checkPipe(p *parse.PipeNode) error {
	if len(p.Decl) > 0 {
		return fmt.Errorf("%s cannot be used: variables are not supported", p.Decl[0])
	}
	return each(v, p.Cmds)
}

// each checks the children of a node and returns the first error.
func each[N parse.Node](v Values, nodes []N) error {
	for _, n := range nodes {
		if err := v.check(n); err != nil {
			return err
		}
	}
	return nil
}

func (v Values) checkField(n *parse.FieldNode) error {
	if len(n.Ident) == 3 && n.Ident[0] == "Service" && n.Ident[1] == "Labels" {
		if _, ok := v.Service.Labels[n.Ident[2]]; !ok && !v.anyLabel {
			return fmt.Errorf("the service has no label %s", n.Ident[2])
		}
		return nil
	}
	known := fields
	if v.Container != nil {
		known = containerFields + " " + fields
	}
	if !slices.Contains(strings.Fields(known), n.String()) {
		return fmt.Errorf("unknown field %s: use one of %s", n, known)
	}
	return nil
}
