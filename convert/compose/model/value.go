package model

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Value is a location in a model and may be unset. A method that finds an unexpected type records
// an error in the model and returns a zero value.
type Value struct {
	model  *Model
	parent *Value
	key    string // key in the parent mapping, unless isItem is set
	isItem bool
	raw    any
}

// Key returns the key of v in its mapping.
func (v Value) Key() string { return v.key }

// IsSet reports whether there is a value other than null.
func (v Value) IsSet() bool { return v.raw != nil }

// IsList reports whether v is a sequence.
func (v Value) IsList() bool {
	_, ok := v.raw.([]any)
	return ok
}

// IsMapping reports whether v has keys.
func (v Value) IsMapping() bool {
	_, ok := v.raw.(map[string]any)
	return ok
}

// IsString reports whether v is a YAML string, as opposed to a number with the same text.
func (v Value) IsString() bool {
	_, ok := v.raw.(string)
	return ok
}

// Has reports whether a mapping has the key, even with the value null.
func (v Value) Has(key string) bool {
	_, ok := v.mapping()[key]
	return ok
}

// Get descends through nested mappings, one level per key.
func (v Value) Get(keys ...string) Value {
	for _, key := range keys {
		v = v.child(key, v.mapping()[key])
	}
	return v
}

// Without returns a copy of a mapping with the key removed. The model is not changed.
func (v Value) Without(key string) Value {
	rest := maps.Clone(v.mapping())
	delete(rest, key)
	v.raw = rest
	return v
}

func (v Value) child(key string, raw any) Value {
	return Value{model: v.model, parent: &v, key: key, raw: raw}
}

func (v Value) mapping() map[string]any {
	m, ok := v.raw.(map[string]any)
	if !ok && v.IsSet() {
		v.Errorf("must be a mapping")
	}
	return m
}

// Entries returns the values of a mapping, ordered by key.
func (v Value) Entries() (entries []Value) {
	for _, key := range slices.Sorted(maps.Keys(v.mapping())) {
		entries = append(entries, v.Get(key))
	}
	return entries
}

// Pairs is like Entries, for a mapping that may be written as a list of KEY[=VALUE].
func (v Value) Pairs() (entries []Value) {
	if !v.IsList() {
		return v.Entries()
	}
	for _, item := range v.Texts() {
		if key, value, found := strings.Cut(item, "="); found {
			entries = append(entries, v.child(key, value))
		} else {
			entries = append(entries, v.child(key, nil))
		}
	}
	return entries
}

// Items returns the items of a list. A scalar counts as a list of one.
func (v Value) Items() (items []Value) {
	switch raw := v.raw.(type) {
	case nil:
	case []any:
		for _, item := range raw {
			items = append(items, Value{model: v.model, parent: &v, isItem: true, raw: item})
		}
	case map[string]any:
		v.Errorf("must be a list")
	default:
		items = []Value{v}
	}
	return items
}

// Text returns a scalar as text; it is empty if v is unset.
func (v Value) Text() string {
	if v.IsList() || v.IsMapping() {
		v.Errorf("must be a single value")
		return ""
	}
	return scalarText(v.raw)
}

// Verbatim is like Text, for a value that reaches the application as text. It warns if the value is unquoted and
// YAML has changed its text, as it does for 1.10, 022 and True. The warning omits the value, which may be a password.
func (v Value) Verbatim() string {
	s := v.Text()
	if !maybeTyped.MatchString(s) { // avoids the lookup for most values
		return s
	}
	if found := v.model.sources.find(v); len(found) > 0 {
		if kind := typeNames[found[0].Tag]; kind != "" && found[0].Value != s {
			v.Warnf("YAML reads the value as a %s, which changes its text; put it in quotes", kind)
		}
	}
	return s
}

var (
	maybeTyped = regexp.MustCompile(`^([-+\d]|(true|false|NaN)$)`)
	typeNames  = map[string]string{"!!int": "number", "!!float": "number", "!!bool": "boolean", "!!timestamp": "date"}
)

// Texts returns the text of each of the Items.
func (v Value) Texts() (texts []string) {
	for _, item := range v.Items() {
		texts = append(texts, item.Text())
	}
	return texts
}

func scalarText(raw any) string {
	switch raw := raw.(type) {
	case nil:
		return ""
	case float64:
		return strconv.FormatFloat(raw, 'f', -1, 64)
	case time.Time: // YAML's type for an unquoted date
		return strings.TrimSuffix(raw.Format(time.RFC3339Nano), "T00:00:00Z")
	}
	return fmt.Sprint(raw)
}

// Errorf records an error at v.
func (v Value) Errorf(format string, args ...any) {
	if !v.model.muted {
		v.model.fail(v.model.sources.locate(v), v.path()+": "+fmt.Sprintf(format, args...))
	}
}

// Warnf records a warning that v may not have the intended effect.
func (v Value) Warnf(format string, args ...any) {
	if !v.model.muted {
		v.model.warn(v.model.sources.locate(v), v.path()+": "+fmt.Sprintf(format, args...))
	}
}

// Where returns "FILE:LINE".
func (v Value) Where() string { return v.model.sources.locate(v).format(v.model.dir) }

// Compare orders values by file and line.
func (v Value) Compare(other Value) int {
	return v.model.sources.locate(v).compare(v.model.sources.locate(other))
}

// Describe returns "FILE:LINE: KEY PATH".
func (v Value) Describe() string { return v.Where() + ": " + v.path() }

// Written returns the source text of v, if v is written in the short syntax.
func (v Value) Written() string {
	if found := v.model.sources.find(v); len(found) > 0 {
		return v.model.sources.text(found[0])
	}
	return ""
}

// Template is like Written, but does not interpolate variables.
func (v Value) Template() string {
	if found := v.model.sources.find(v); len(found) > 0 {
		return found[0].Value
	}
	return ""
}

// path returns the key path of v. List items are not numbered, because their line identifies them.
func (v Value) path() string {
	switch {
	case v.parent == nil || v.parent.parent == nil:
		return v.key
	case v.isItem:
		return v.parent.path()
	}
	return v.parent.path() + "." + v.key
}

// replace changes v in its mapping.
func (v Value) replace(raw any) { v.parent.mapping()[v.key] = raw }

// remove deletes v from its mapping.
func (v Value) remove() { delete(v.parent.mapping(), v.key) }
