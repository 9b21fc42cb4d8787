package compose_test

import (
	"regexp"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/convert/compose"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// FuzzLoad checks that any text is either rejected as an invalid argument or yields valid services.
func FuzzLoad(f *testing.F) {
	for _, seed := range []string{
		"", "[]", "services: 1", "services: {a: }", "a: &a {<<: *a}", "services: {a: {extends: {service: a, file: 1}}}",
		"services: {a: {image: a, volumes: [~, {}], ulimits: {x: y}, pre_start: [~], x-muster: {allow_from: [~], job: []}}}",
		"services: {a: {image: '${A:-a}', ports: ['80:80'], links: [a], deploy: {mode: global}}}\nvolumes: {v: {x-muster: {secrets: [a]}}}",
		"services: {a: {image: a, volumes: ['v:/v:ro'], healthcheck: {test: x}, pre_start: [{command: b}]}}\nvolumes: {v: }",
		"jobs: {a: {image: a, configs: [c], triggers: {schedule: ['@daily']}}}\nconfigs: {c: {content: x}}",
	} {
		f.Add(seed)
	}
	dir, endless := f.TempDir(), regexp.MustCompile(`/(dev|proc|sys)`)
	f.Fuzz(func(t *testing.T, text string) {
		if endless.MatchString(text) {
			t.Skip("the input may name a file that blocks on read")
		}
		s, err := compose.Load(t.Context(), fromText(dir, text))
		if err != nil {
			if !errdefs.IsInvalidArgument(err) {
				t.Fatal(err)
			}
			return
		}
		for _, service := range s.Objects.GetServices() {
			if err := spec.ValidateService(service.GetSpec()); err != nil {
				t.Fatal(err)
			}
		}
		if _, _, err := compose.Export("s", s.Objects); err != nil {
			t.Fatal(err)
		}
	})
}

// FuzzExport: any content of a config survives YAML and interpolation.
func FuzzExport(f *testing.F) {
	for _, seed := range []string{"\xff\x00$a", "\n\ta\n\n", "a \r\nb", "${A:?} $$ $", "yes", "2024-01-01", "0o17", "~", "<<"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		objects := mustLoad(t, fromText("", "services: {a: {image: a}}\nconfigs: {c: {content: x}}")).Objects
		config := &clusterpb.DeclaredFile{Spec: objects.GetFiles()[0].GetSpec(), Content: content}
		if objects.Files[0] = config; spec.ValidateFile(config.GetSpec(), content) == nil {
			roundTrip(t, objects)
		}
	})
}
