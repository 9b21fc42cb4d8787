package rest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
)

// maxNamed limits the number of fields that a warning names.
const maxNamed = 10

// restrictive matches the names of Docker's and muster's settings that restrict access, in lowercase and without
// separators. Such a field is unknown if it is misplaced, misspelled, or exists only in muster's own API.
var restrictive = lazyregexp.New(`^(user|allow|hostip|internal|network(mode|disabled)|usernsmode)$|` +
	`readonly|capdrop|capabilit|securit|seccomp|apparmor|nonewpriv|nonroot|runas|maskedpath|allowfrom|encrypt|autolock`)

// checkFields returns a warning about the fields of a JSON object that type t does not have, or an error if one of them
// may restrict access. It skips empty fields, because clients send them routinely.
func checkFields(data []byte, t reflect.Type) (warnings []string, err error) {
	var fields map[string]any
	in := json.NewDecoder(bytes.NewReader(data))
	in.UseNumber()
	if err := in.Decode(&fields); err != nil {
		return nil, Invalidf("invalid JSON: %v", err)
	}
	// dockerode repeats the query parameters of an update in the body.
	for _, key := range []string{"version", "registryAuthFrom", "rollback"} {
		delete(fields, key)
	}
	dropEmpty(fields)
	var ignored []string
	eachUnknown(fields, t, "", func(path, name string, value any) {
		if found := findRestrictive(name, value); found != "" && err == nil {
			err = Invalidf("invalid JSON: unknown field %s: %s may restrict access, and cannot be applied there", text.Quote(path), text.Quote(found))
		}
		if quoted := text.Quote(path); len(ignored) < maxNamed && !slices.Contains(ignored, quoted) {
			ignored = append(ignored, quoted)
		}
	})
	if err != nil || len(ignored) == 0 {
		return nil, err
	}
	return []string{"Unknown fields are ignored: " + strings.Join(ignored, ", ")}, nil
}

// eachUnknown calls visit for each field of the JSON value v that decoding into type t discards.
func eachUnknown(v any, t reflect.Type, prefix string, visit func(path, name string, value any)) {
	list, _ := v.([]any)
	object, _ := v.(map[string]any)
	switch kind := t.Kind(); {
	case reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]()):
	case kind == reflect.Pointer:
		eachUnknown(v, t.Elem(), prefix, visit)
	case kind == reflect.Slice:
		for _, element := range list {
			eachUnknown(element, t.Elem(), prefix, visit)
		}
	case kind == reflect.Map:
		for _, key := range slices.Sorted(maps.Keys(object)) {
			eachUnknown(object[key], t.Elem(), prefix, visit)
		}
	case kind == reflect.Struct:
		known := jsonFields(t)
		for _, name := range slices.Sorted(maps.Keys(object)) {
			if field := known[strings.ToLower(name)]; field != nil {
				eachUnknown(object[name], field, prefix+name+".", visit)
			} else {
				visit(prefix+name, name, object[name])
			}
		}
	}
}

// jsonFields returns the types of a struct's fields by their JSON names in lowercase.
func jsonFields(t reflect.Type) map[string]reflect.Type {
	types := make(map[string]reflect.Type)
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.IsExported() && name != "-" && (!f.Anonymous || name != "") {
			types[strings.ToLower(cmp.Or(name, f.Name))] = f.Type
		}
	}
	return types
}

// findRestrictive returns the name of a field, or of a field within its value, that matches restrictive. It returns ""
// if there is none.
func findRestrictive(name string, value any) (found string) {
	if restrictive().MatchString(strings.ToLower(strings.ReplaceAll(strings.ReplaceAll(name, "_", ""), "-", ""))) {
		return name
	}
	list, _ := value.([]any)
	for _, element := range list {
		found = cmp.Or(found, findRestrictive("", element))
	}
	object, _ := value.(map[string]any)
	for _, key := range slices.Sorted(maps.Keys(object)) {
		found = cmp.Or(found, findRestrictive(key, object[key]))
	}
	return found
}

// dropEmpty removes the empty fields of all objects in v, and reports whether v is empty.
func dropEmpty(v any) bool {
	switch v := v.(type) {
	case map[string]any:
		maps.DeleteFunc(v, func(_ string, field any) bool { return dropEmpty(field) })
		return len(v) == 0
	case []any:
		for _, element := range v {
			dropEmpty(element)
		}
		return len(v) == 0
	default:
		return v == nil || v == false || v == "" || v == json.Number("0")
	}
}
