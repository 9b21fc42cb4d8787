package model

import (
	"bytes"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"

	"github.com/muster/muster/internal/textfile"
)

// sources maps values of the merged model back to their source files, which compose-go does not
// record. It reparses the files on first use.
type sources struct {
	details   types.ConfigDetails
	variables substitutions
	// isolated prevents opening the files that the keys "include" and "extends" refer to.
	isolated bool
	// deadline is the time after which the find method returns no results. Zero means no deadline. timedOut is set
	// once a search has hit the deadline.
	deadline time.Time
	timedOut bool
	// roots are the merged documents. An overriding document comes before the document that it
	// overrides.
	roots []node
	// files holds the documents by path, including files that are only used by extends.
	files map[string][]node
	// content holds the text of each file.
	content map[string][]byte
	// notUTF8 holds the first invalid line of each file that has one.
	notUTF8 []position
}

func (s *sources) index() {
	if s.files != nil {
		return
	}
	s.files, s.content = make(map[string][]node), make(map[string][]byte)
	for _, f := range slices.Backward(s.details.ConfigFiles) {
		s.addRoots(s.parse(f, s.details.WorkingDir))
	}
}

// parse returns the readable documents of a file in reverse order.
func (s *sources) parse(f types.ConfigFile, dir string) []node {
	docs, known := s.files[f.Filename]
	if known {
		return docs
	}
	if f.Content == nil {
		f.Content, _ = textfile.Read(f.Filename) // compose-go has already reported any error
	}
	if line := textfile.InvalidLine(f.Content); line != 0 {
		s.notUTF8 = append(s.notUTF8, position{f.Filename, line})
	}
	decoder := yaml.NewDecoder(bytes.NewReader(f.Content))
	for doc := new(yaml.Node); decoder.Decode(doc) == nil; doc = new(yaml.Node) {
		docs = slices.Insert(docs, 0, node{file: f.Filename, dir: dir}.at(doc.Content[0], 0))
	}
	s.files[f.Filename], s.content[f.Filename] = docs, f.Content
	for _, doc := range docs {
		doc.walk("", func(path string, n node) {
			if strings.HasSuffix(path, ".extends.file") {
				s.open(n)
			}
		})
	}
	return docs
}

// open parses the file that n names.
func (s *sources) open(n node) []node {
	if s.isolated {
		return nil
	}
	path := join(n.dir, s.text(n))
	return s.parse(types.ConfigFile{Filename: path}, filepath.Dir(path))
}

// addRoots adds documents, each followed by the documents that it includes.
func (s *sources) addRoots(docs []node) {
	for _, doc := range docs {
		if slices.Contains(s.roots, doc) {
			continue
		}
		s.roots = append(s.roots, doc)
		for _, include := range itemsOf(get("include", doc)) {
			for _, path := range slices.Backward(itemsOf(longOrShort("path", include))) {
				s.addRoots(s.open(path))
			}
		}
	}
}

// longOrShort returns the values of key in n, or n itself if it uses the short syntax.
func longOrShort(key string, n node) []node {
	if n.Kind == yaml.ScalarNode {
		return []node{n}
	}
	return get(key, n)
}

func itemsOf(lists []node) (items []node) {
	for _, list := range lists {
		items = append(items, list.items()...)
	}
	return items
}

func (s *sources) text(n node) string { return s.variables.expand(n.Value) }

func (s *sources) eachScalar(visit func(path string, n node)) {
	s.index()
	for _, name := range slices.Sorted(maps.Keys(s.files)) {
		for _, doc := range s.files[name] {
			doc.walk("", visit)
		}
	}
}

// has reports whether v is written explicitly in a file.
func (s *sources) has(v Value) bool { return len(s.find(v)) > 0 }

// locate returns the position of v, or else of its nearest enclosing value.
func (s *sources) locate(v Value) position {
	for ; v.parent != nil; v = *v.parent {
		if found := s.find(v); len(found) > 0 {
			return found[0].position()
		}
	}
	return position{file: s.details.ConfigFiles[0].Filename}
}

// find returns the nodes that were merged into v, highest precedence first.
func (s *sources) find(v Value) []node {
	switch {
	case !s.deadline.IsZero() && time.Now().After(s.deadline):
		s.timedOut = true
		return nil
	case v.parent == nil:
		s.index()
		return s.roots
	case v.isItem:
		return s.closestMatch(itemsOf(s.find(*v.parent)), v.raw)
	case v.parent.path() == "services", v.parent.path() == "jobs":
		return s.withBases(v.parent.path(), nil, get(v.key, s.find(*v.parent)...))
	}
	return get(v.key, s.find(*v.parent)...)
}

// withBases appends each service or job of a section to the list "all", followed by those that it extends.
func (s *sources) withBases(section string, all, services []node) []node {
	for _, service := range services {
		if slices.Contains(all, service) {
			continue
		}
		all = append(all, service)
		for _, extends := range get("extends", service) {
			docs := slices.Concat(s.files[service.file], s.roots)
			if file := get("file", extends); len(file) > 0 {
				docs = s.open(file[0])
			}
			for _, name := range longOrShort("service", extends) {
				all = s.withBases(section, all, get(s.text(name), get(section, docs...)...))
			}
		}
	}
	return all
}

// closestMatch returns the source item that a merged list item came from. The match is approximate, because merging
// changes an item's index and expands its short syntax. closestMatch picks the item that shares the most words with
// the "raw" argument and has the fewest other words. A word counts only as often as "raw" has it.
func (s *sources) closestMatch(items []node, raw any) (best []node) {
	var wanted []string
	mapScalars(raw, func(scalar any) any {
		wanted = append(wanted, words(scalarText(scalar))...)
		return nil
	})
	highest := math.MinInt
	for _, item := range items {
		score, unmatched := 0, slices.Clone(wanted)
		item.walk("", func(_ string, n node) {
			for _, word := range words(s.text(n)) {
				if i := slices.Index(unmatched, word); i >= 0 {
					unmatched = slices.Delete(unmatched, i, i+1)
					score++
				} else {
					score -= 2
				}
			}
		})
		if score > highest {
			best, highest = []node{item}, score
		}
	}
	return best
}

// words splits a text at the separators of the short syntaxes.
func words(text string) []string {
	return slices.DeleteFunc(strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(":/=,.", r) }),
		func(word string) bool { return word == "ro" || word == "rw" })
}
