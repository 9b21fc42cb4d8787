package ui

import (
	"fmt"
	"maps"
	"net/url"
	"slices"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/stack"
)

// linksPerCell is how many links fit into a cell of a list.
const linksPerCell = 3

// Link is text that is rendered as a hyperlink if it has a path.
type Link struct {
	Text, Path string
	Current    bool
}

// LinkTo links to the named object of a section, such as "volumes". An empty name results in no link.
func LinkTo(section, name string) Link {
	if name == "" {
		return Link{}
	}
	return Link{Text: name, Path: "/" + section + "/" + url.PathEscape(name)}
}

// ServiceLink links to a service.
func ServiceLink(name string) Link { return LinkTo("services", name) }

// Links is a list of links, which the template "links" separates with commas.
type Links []Link

// ServiceLinks links to services.
func ServiceLinks(names []string) (all Links) {
	for _, name := range names {
		all = append(all, ServiceLink(name))
	}
	return all
}

// Few returns the first links, followed by the number of the others.
func (l Links) Few() Links {
	if len(l) <= linksPerCell+1 {
		return l
	}
	return append(slices.Clone(l[:linksPerCell]), Link{Text: fmt.Sprintf("%d more", len(l)-linksPerCell)})
}

// Texts returns the text of each link.
func (l Links) Texts() (texts []string) {
	for _, link := range l {
		texts = append(texts, link.Text)
	}
	return texts
}

// OwnerFacts returns the stack and the Kubernetes object that an object's labels name.
func OwnerFacts(labels map[string]string) []Fact {
	return []Fact{{"Stack", LinkTo("stacks", labels[stack.Label])}, Plain("Kubernetes object", kubename.Owner(labels))}
}

// LabelsFact lists an object's labels, except for those that OwnerFacts shows.
func LabelsFact(labels map[string]string) Fact {
	const maxLabels, maxCharacters = 12, 100
	labels = maps.Clone(labels)
	delete(labels, stack.Label)
	delete(labels, kubename.OwnerLabel)
	pairs := human.Pairs(labels)
	for i, pair := range First(maxLabels, pairs) {
		pairs[i] = human.Ellipsis(human.Printable(pair), maxCharacters)
	}
	return Plain("Labels", text.List(pairs, maxLabels))
}
