package authz

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// proseFields are the names of the fields, in any message, whose text muster composes.
var proseFields = []protoreflect.Name{ //nolint:gochecknoglobals // a constant
	"also", "blocked", "desired_reason", "err", "message", "reason", "remedies", "skipped_reason",
	"summary", "text", "troubles", "waiting", "warning", "warnings", "why",
}

const withheld = "details need a role without a scope"

var (
	// checkName matches the start of a node warning, such as "log drivers: ".
	checkName = regexp.MustCompile(`^[A-Za-z]+( [A-Za-z]+){0,2}: `)
	// quotedStatus matches the status message of a node at the end of another text.
	quotedStatus = regexp.MustCompile(`(\bunwell(?: \(for [^)]*\))?: )(.+)`)
)

// summarize reduces a node warning to the name of its check. The rest is free text about
// any team's tasks and the addresses that they call, so no filter could make it safe.
func summarize(warning string) string {
	return cmp.Or(checkName.FindString(warning), "a problem: ") + withheld
}

// redact removes other teams' names and addresses from the prose in a response. It edits a
// copy, because a response shares objects with the state.
func (f filter) redact(response proto.Message) {
	found := false
	walk(response.ProtoReflect(), func(m protoreflect.Message) {
		rewrite(m, func(text string) string {
			found = true
			return text
		})
	})
	if !found {
		return
	}
	edited, names, warnings := proto.Clone(response), newCensor(f), f.nodeWarnings()
	walk(edited.ProtoReflect(), func(m protoreflect.Message) {
		var about *eventspb.Event
		switch m := m.Interface().(type) {
		case *clusterpb.Node:
			summarizeNode(m)
		case *eventspb.Event:
			about = m
			if reportedByNode(m) {
				m.Reason = summarize(m.GetReason())
			}
		}
		rewrite(m, func(text string) string {
			if quoted := quotedStatus.FindStringSubmatchIndex(text); quoted != nil && checkName.MatchString(text[quoted[4]:]) {
				text = text[:quoted[4]] + summarize(text[quoted[4]:])
			}
			return names.apply(warnings.Replace(text), about)
		})
	})
	proto.Reset(response)
	proto.Merge(response, edited)
}

// nodeWarnings replaces the current warnings of all nodes wherever another text quotes them.
func (f filter) nodeWarnings() *strings.Replacer {
	var texts, pairs []string
	for n := range f.st.Nodes() {
		if own := warningsOf(n); len(own) > 0 {
			texts = append(texts, own...)
			if quotesWarnings(n) {
				texts = append(texts, n.GetStatus().GetMessage())
			}
		}
	}
	slices.SortFunc(texts, func(a, b string) int { return len(b) - len(a) }) // the first match wins
	for _, text := range texts {
		if text != "" {
			pairs = append(pairs, text, summarize(text))
		}
	}
	return strings.NewReplacer(pairs...)
}

func warningsOf(n *clusterpb.Node) []string {
	return slices.Concat(n.GetDescription().GetTroubles(), n.GetDescription().GetWarnings())
}

// quotesWarnings reports whether the status message of a node consists of its warnings.
func quotesWarnings(n *clusterpb.Node) bool {
	return lifecycle.Connected(n) && n.GetStatus().GetMessage() != "" && len(warningsOf(n)) > 0 && !n.GetDescription().GetStopping()
}

func summarizeNode(n *clusterpb.Node) {
	if quotesWarnings(n) {
		n.Status.Message = summarize(n.GetStatus().GetMessage())
	}
	for _, list := range [][]string{n.GetDescription().GetTroubles(), n.GetDescription().GetWarnings()} {
		for i, warning := range list {
			list[i] = summarize(warning)
		}
	}
}

// walk visits m and then the messages in it, except specs, which users wrote.
func walk(m protoreflect.Message, visit func(protoreflect.Message)) {
	if strings.HasSuffix(string(m.Descriptor().Name()), "Spec") {
		return
	}
	visit(m)
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case field.Message() == nil || field.IsMap():
		case field.IsList():
			for i := range v.List().Len() {
				walk(v.List().Get(i).Message(), visit)
			}
		default:
			walk(v.Message(), visit)
		}
		return true
	})
}

// rewrite passes the prose fields of m through edit. It writes only values that changed.
func rewrite(m protoreflect.Message, edit func(string) string) {
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case field.Kind() != protoreflect.StringKind || !slices.Contains(proseFields, field.Name()):
		case field.IsList():
			for i := range v.List().Len() {
				if text := edit(v.List().Get(i).String()); text != v.List().Get(i).String() {
					v.List().Set(i, protoreflect.ValueOfString(text))
				}
			}
		default:
			if text := edit(v.String()); text != v.String() {
				m.Set(field, protoreflect.ValueOfString(text))
			}
		}
		return true
	})
}
