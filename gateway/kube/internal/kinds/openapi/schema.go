package openapi

import (
	_ "embed"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"k8s.io/kube-openapi/pkg/validation/spec"

	"github.com/muster/muster/gateway/kube/internal/kinds"
)

// markerText has the comment markers of k8s.io/api, which reflection cannot read. A line has a model or MODEL.FIELD,
// followed by its markers. TestMarkers regenerates the file.
//
//go:embed markers.txt
var markerText string

// The methods that the Kubernetes types have for OpenAPI generators.
type (
	named      interface{ OpenAPIModelName() string }
	documented interface{ SwaggerDoc() map[string]string }
	scalar     interface {
		OpenAPISchemaType() []string
		OpenAPISchemaFormat() string
	}
	union interface{ OpenAPIV3OneOfTypes() []string }
)

// Models returns the OpenAPI v2 schemas of all served kinds by model name, without descriptions.
func Models() map[string]*spec.Schema { return generate(kinds.All(), false) }

// generator derives schemas from Go types.
type generator struct {
	v3      bool // also selects descriptions, which only "kubectl explain" reads
	markers map[string][]string
	models  map[string]*spec.Schema
}

func generate(resources []kinds.Resource, v3 bool) map[string]*spec.Schema {
	g := generator{v3: v3, markers: map[string][]string{}, models: map[string]*spec.Schema{}}
	for line := range strings.Lines(markerText) {
		words := strings.Fields(line)
		g.markers[words[0]] = words[1:]
	}
	for _, r := range resources {
		// The library expects an extension in the form that encoding/json decodes.
		g.models[g.model(reflect.TypeOf(r.New()).Elem())].AddExtension(kindExtension, []any{
			map[string]any{"group": r.Group, "version": r.Version, "kind": r.Kind},
		})
	}
	return g.models
}

// as returns the zero value of a type as the interface I, if a pointer to the type implements it.
func as[I any](typ reflect.Type) (I, bool) { return reflect.TypeAssert[I](reflect.New(typ)) }

func modelName(typ reflect.Type) string {
	if n, ok := as[named](typ); ok {
		return n.OpenAPIModelName()
	}
	return typ.String()
}

// model adds the schemas of a struct and of the structs that it contains, and returns the struct's model name.
func (g *generator) model(typ reflect.Type) string {
	name := modelName(typ)
	if g.models[name] != nil {
		return name
	}
	s := &spec.Schema{}
	g.models[name] = s
	s.Description = g.descriptions(typ)[""]
	custom, isScalar := as[scalar](typ)
	if !isScalar {
		s.Type = []string{"object"}
		g.properties(s, typ)
		mark(s, g.markers[name])
		return name
	}
	s.Format = custom.OpenAPISchemaFormat()
	if u, ok := as[union](typ); ok && g.v3 {
		for _, alternative := range u.OpenAPIV3OneOfTypes() {
			s.OneOf = append(s.OneOf, *new(spec.Schema).Typed(alternative, ""))
		}
	} else {
		s.Type = custom.OpenAPISchemaType()
	}
	return name
}

func (g *generator) descriptions(typ reflect.Type) map[string]string {
	if d, ok := as[documented](typ); ok && g.v3 {
		return d.SwaggerDoc()
	}
	return nil
}

func (g *generator) properties(s *spec.Schema, typ reflect.Type) {
	owner, descriptions := modelName(typ), g.descriptions(typ)
	for f := range typ.Fields() {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "" && f.Anonymous {
			g.properties(s, f.Type)
		}
		if name == "" || name == "-" {
			continue
		}
		markers := g.markers[owner+"."+name]
		property := g.schema(f.Type)
		property.Description = descriptions[name]
		if f.Type.Kind() == reflect.Slice && property.Items != nil {
			property.AddExtension("x-kubernetes-list-type", "atomic")
		}
		if strategy := f.Tag.Get("patchStrategy"); strategy != "" {
			property.AddExtension("x-kubernetes-patch-strategy", strategy)
		}
		if key := f.Tag.Get("patchMergeKey"); key != "" {
			property.AddExtension("x-kubernetes-patch-merge-key", key)
		}
		mark(&property, markers)
		s.SetProperty(name, property)
		if slices.Contains(markers, "required") || !strings.Contains(options, "omitempty") && !slices.Contains(markers, "optional") {
			s.Required = append(s.Required, name)
		}
	}
}

func (g *generator) schema(typ reflect.Type) spec.Schema {
	switch typ.Kind() {
	case reflect.Pointer:
		return g.schema(typ.Elem())
	case reflect.Struct:
		if g.v3 {
			// Wrap the reference in allOf, because OpenAPI v3 ignores any keyword next to $ref.
			return *spec.ComposedSchema(*spec.RefSchema("#/components/schemas/" + g.model(typ)))
		}
		return *spec.RefSchema("#/definitions/" + g.model(typ))
	case reflect.Map:
		return *spec.MapProperty(new(g.schema(typ.Elem())))
	case reflect.Slice:
		if typ.Elem().Kind() == reflect.Uint8 {
			return *spec.StrFmtProperty("byte")
		}
		return *spec.ArrayProperty(new(g.schema(typ.Elem())))
	case reflect.Bool:
		return *spec.BooleanProperty()
	case reflect.Int32:
		return *spec.Int32Property()
	case reflect.Int64:
		return *spec.Int64Property()
	default:
		return *spec.StringProperty()
	}
}

// mark applies the markers that control server-side apply.
func mark(s *spec.Schema, markers []string) {
	var keys []any
	for _, marker := range markers {
		switch name, value, _ := strings.Cut(marker, "="); name {
		case "listType":
			s.AddExtension("x-kubernetes-list-type", value)
		case "listMapKey":
			keys = append(keys, value)
			s.AddExtension("x-kubernetes-list-map-keys", keys)
		case "mapType", "structType":
			s.AddExtension("x-kubernetes-map-type", value)
		case "default":
			_ = json.Unmarshal([]byte(value), &s.Default) // TestMarkers writes only valid JSON
		}
	}
}
