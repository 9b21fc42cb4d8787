package check

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/yaml"

	"github.com/muster/muster/internal/textfile"
	"github.com/muster/muster/internal/yamlerr"
)

// maxDocument is the size limit of one object, which is the API's limit for a request.
const maxDocument = 3 << 20

// document is the JSON of one object in a file.
type document struct {
	// line is the first line of the YAML document or JSON value that contains the object.
	line int
	json []byte
	// err is set if the document cannot be parsed.
	err error
	// duplicate describes a key that a YAML mapping has twice.
	duplicate error
	// whitespace describes the tabs and invisible characters that are the likely cause if the document is rejected.
	whitespace []string
}

// split returns the objects of a file of YAML documents or JSON values. It replaces a List by its items.
func split(data []byte) (list []document) {
	if line := textfile.InvalidLine(data); line != 0 {
		return []document{{line: line, err: textfile.ErrEncoding}}
	}
	documents, ok := splitJSON(data)
	if !ok {
		documents = splitYAML(data)
	}
	for _, d := range documents {
		list = append(list, items(d)...)
	}
	return list
}

// splitJSON returns false if data is not a sequence of JSON objects. It may still be YAML in flow style.
func splitJSON(data []byte) (list []document, ok bool) {
	if !utilyaml.IsJSONBuffer(data) {
		return nil, false
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	for line, offset := 1, 0; ; {
		var raw json.RawMessage
		if err := decoder.Decode(&raw); err != nil {
			return list, errors.Is(err, io.EOF)
		}
		start := int(decoder.InputOffset()) - len(raw)
		line, offset = line+bytes.Count(data[offset:start], []byte("\n")), start
		list = append(list, document{line: line, json: raw})
	}
}

func splitYAML(data []byte) (list []document) {
	start, end, first, number := 0, 0, 1, 0
	flush := func() {
		if d := parseYAML(data[start:end], first); string(d.json) != "null" { // a document may have only comments
			list = append(list, d)
		}
	}
	for line := range bytes.Lines(data) {
		number++
		rest, isSeparator := bytes.CutPrefix(line, []byte("---"))
		if rest = bytes.TrimSpace(rest); isSeparator && (len(rest) == 0 || rest[0] == '#') {
			flush()
			start, first = end+len(line), number+1
		} else if isSeparator {
			// Reject content on the separator's line, because the YAML parser would drop the rest of the document.
			flush()
			return append(list, document{line: number, err: errors.New(`only a comment may follow "---" on its line`)})
		}
		end += len(line)
	}
	flush()
	return list
}

func parseYAML(data []byte, line int) document {
	d := document{line: line}
	if len(bytes.TrimSpace(data)) == 0 {
		d.json = []byte("null")
	} else if d.json, d.duplicate = yaml.YAMLToJSONStrict(data); d.duplicate != nil {
		d.json, d.err = yaml.YAMLToJSON(data)
	}
	var syntax yamlerr.Problem
	if d.err != nil {
		syntax, _ = yamlerr.Syntax(data, checkSyntax)
	}
	for _, p := range yamlerr.Whitespace(data, syntax.Line) {
		d.whitespace = append(d.whitespace, fmt.Sprintf("line %d: %s", line+p.Line-1, p.Cause))
	}
	d.err = withFileLines(d.err, line)
	d.duplicate = withFileLines(d.duplicate, line)
	return d
}

func checkSyntax(data []byte) error {
	_, err := yaml.YAMLToJSON(data)
	return err
}

var lineInMessage = regexp.MustCompile(`(?m)^(yaml:|\s*) line \d+`)

// withFileLines converts the line numbers in an error of the YAML parser, which counts from the start of a document.
// first is the document's first line in its file. err may be nil.
func withFileLines(err error, first int) error {
	if err == nil {
		return nil
	}
	return errors.New(lineInMessage.ReplaceAllStringFunc(err.Error(), func(match string) string {
		prefix, digits, _ := strings.Cut(match, "line ")
		line, _ := strconv.Atoi(digits)
		return fmt.Sprintf("%sline %d", prefix, first+line-1)
	}))
}

// items returns the items of a List, or the document itself.
func items(d document) []document {
	var list struct {
		metav1.TypeMeta `json:",inline"`
		Items           []json.RawMessage `json:"items"`
	}
	if d.err != nil || json.Unmarshal(d.json, &list) != nil || !strings.HasSuffix(list.Kind, "List") {
		return []document{limited(d)}
	}
	var out []document
	for _, item := range list.Items {
		out = append(out, limited(document{line: d.line, json: item, whitespace: d.whitespace}))
	}
	return out
}

func limited(d document) document {
	switch {
	case d.err != nil:
	case len(d.json) > maxDocument:
		d.json, d.err = nil, fmt.Errorf("the object is larger than %d MiB", maxDocument>>20)
	case !utilyaml.IsJSONBuffer(d.json):
		d.err = errors.New("the document is not a Kubernetes object: it must be a mapping with an apiVersion and a kind")
	}
	return d
}
