package spec

import (
	"math"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/configtree"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/template"
)

func TestValidateFileReferences(t *testing.T) {
	ref := func(name, target string) *clusterpb.FileReference {
		return &clusterpb.FileReference{Kind: file.Secret, Name: name, Target: target}
	}
	tests := map[string]struct {
		files []*clusterpb.FileReference
		want  string // "" is valid
	}{
		"secret and config with the same name": {[]*clusterpb.FileReference{ref("key", ""), {Kind: file.Config, Name: "key"}}, ""},
		"one secret at two targets":            {[]*clusterpb.FileReference{ref("key", ""), ref("key", "/etc/key")}, ""},
		"targets with a common prefix":         {[]*clusterpb.FileReference{ref("key", ""), ref("key.pub", "")}, ""},
		"no kind":                              {[]*clusterpb.FileReference{{Name: "key"}}, `file "key" has no kind`},
		"no name":                              {[]*clusterpb.FileReference{ref("", "")}, `secret name ""`},
		"same target":                          {[]*clusterpb.FileReference{ref("a", "/x"), ref("b", "/x")}, "secret a and secret b: /x and /x overlap: neither may be at or inside the other"},
		"target inside an earlier one":         {[]*clusterpb.FileReference{ref("a", "/x"), ref("b", "/x/y")}, ""}, // the managers check that secret a is a directory tree
		"target contains an earlier one":       {[]*clusterpb.FileReference{ref("a", "/x/y"), ref("b", "/x")}, ""},
		"environment files":                    {[]*clusterpb.FileReference{{Kind: file.Secret, Name: "a", Env: true}, ref("a", "")}, ""},
		"environment file with a target":       {[]*clusterpb.FileReference{{Kind: file.Secret, Name: "a", Env: true, Target: "/x"}}, "it has no target"},
		"writable secret":                      {[]*clusterpb.FileReference{{Kind: file.Secret, Name: "a", Writable: true}}, "secret a cannot be writable"},
		"writable config with an owner":        {[]*clusterpb.FileReference{{Kind: file.Config, Name: "a", Writable: true, Gid: 1}}, "remove its uid and gid"},
		"path traversal":                       {[]*clusterpb.FileReference{ref("a", "../../etc/shadow")}, `target "../../etc/shadow": use the path of a file`},
		"target is a directory":                {[]*clusterpb.FileReference{ref("a", "/etc/")}, `target "/etc/"`},
		"target is the root":                   {[]*clusterpb.FileReference{{Kind: file.Config, Name: "a", Target: "."}}, `config a: target "."`},
		"target is the secrets directory":      {[]*clusterpb.FileReference{ref("a", "./.")}, `secret a: target "./."`},
		"target in /proc":                      {[]*clusterpb.FileReference{ref("a", "/proc/self/a")}, "secret a: target /proc/self/a"},
		"target too long":                      {[]*clusterpb.FileReference{ref("a", "/"+strings.Repeat("x", 5000))}, "use the path of a file"},
		"newline in the target":                {[]*clusterpb.FileReference{ref("a", "/x\n/y")}, "use one line"},
		"set-user-id":                          {[]*clusterpb.FileReference{{Kind: file.Secret, Name: "a", Mode: new(uint32(0o4755))}}, "secret a: mode 04755: use 0 to 0777"},
		"decimal 600":                          {[]*clusterpb.FileReference{{Kind: file.Secret, Name: "a", Mode: new(uint32(600))}}, "mode 01130: use 0 to 0777; the number 600 is decimal: for 0600, send 384"},
		"decimal 777":                          {[]*clusterpb.FileReference{{Kind: file.Config, Name: "a", Mode: new(uint32(777))}}, "for 0777, send 511"},
		"invalid UID":                          {[]*clusterpb.FileReference{{Kind: file.Secret, Name: "a", Uid: math.MaxUint32}}, "owner 4294967295:0"},
		"too many":                             {make([]*clusterpb.FileReference, 129), "129 secrets and configs: a container can have at most 128"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			s := valid()
			pod.Main(s.Task).Files = tt.files
			err := ValidateService(s)
			if (err == nil) != (tt.want == "") || err != nil && (!strings.Contains(err.Error(), tt.want) || !errdefs.IsInvalidArgument(err)) {
				t.Errorf("%v, want %q", err, tt.want)
			}
		})
	}
}

// TestTemplatesInFiles expands the templates in a service's secrets and configs as its tasks would.
func TestTemplatesInFiles(t *testing.T) {
	contents := map[string]string{"key": "s3cret", "raw": "{{.Task.Slot}}"}
	s := valid()
	s.Labels = map[string]string{"tier": "front"}
	pod.Main(s.Task).Env = []string{"A={{.Service.Name}}"}
	pod.Main(s.Task).Files = []*clusterpb.FileReference{
		{Kind: file.Config, Name: "filled"}, {Kind: file.Secret, Name: "filled"}, {Kind: file.Secret, Name: "key"}, {Kind: file.Config, Name: "raw", Target: "/etc/raw"},
	}
	tests := map[string]struct{ in, want, wrong string }{
		"all functions":                    {`{{env "A"}}{{env "B"}} {{secret "key"}} {{config "/etc/raw"}} {{.Service.Labels.tier}}`, "web s3cret {{.Task.Slot}} front", ""},
		"no template":                      {"a}} b", "a}} b", ""},
		"secret not in the service":        {`{{secret "other"}}`, "", `<secret "other">: error calling secret: the service has no such secret`},
		"config by name instead of target": {`{{config "raw"}}`, "", `<config "raw">: error calling config: the service has no such config`},
		"argument computed from a secret":  {`{{config (secret "key")}}`, "", `<config (secret "key")>: error calling config: the service has no such config`},
		"label not in the service":         {`{{.Service.Labels.x}}`, "", "the service has no label x"},
		"repeated calls":                   {strings.Repeat(`{{if eq (secret "key") "x"}}{{end}}`, 10), "", ""},
	}
	leaks := func(err error) bool { return err != nil && strings.Contains(err.Error(), "s3cret") }
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			contents["filled"] = tt.in
			read := func(ref *clusterpb.FileReference) ([]byte, bool) {
				return []byte(contents[ref.GetName()]), ref.GetName() == "filled"
			}
			if err := ValidateFile(&clusterpb.FileSpec{Kind: file.Config, Name: "filled", Template: true}, []byte(tt.in)); err != nil {
				t.Errorf("a template that may be valid for another service was rejected: %v", err)
			}
			err := ValidateFileTemplates(s, read)
			if (err == nil) != (tt.wrong == "") || err != nil && !strings.Contains(err.Error(), "service web: config filled: ") || leaks(err) {
				t.Errorf("checked: %v, want %q", err, tt.wrong)
			}
			of, node := example(s)
			if of, err = Expand(of, node); err != nil {
				t.Fatal(err)
			}
			for n, kind := range []clusterpb.FileKind{file.Config, file.Secret} {
				got, err := FillFile(of, node, n, func(n int) ([]byte, error) { c, _ := read(pod.Main(of.GetSpec()).GetFiles()[n]); return c, nil })
				switch {
				case leaks(err):
					t.Errorf("%s: the error leaks a secret: %v", kind, err)
				case tt.wrong == "" && (err != nil || string(got) != tt.want):
					t.Errorf("%s: %q, %v, want %q", kind, got, err, tt.want)
				case tt.wrong != "" && (err == nil || strings.Contains(err.Error(), tt.wrong) != (kind == file.Config)):
					t.Errorf("%s: %v, want %q in the error only for a config", kind, err, tt.wrong)
				}
			}
		})
	}
}

// TestBadTemplates checks that a template is rejected at the secret's creation if no service could ever expand it.
func TestBadTemplates(t *testing.T) {
	for in, want := range map[string]string{
		"{{.Nope}}": "unknown field .Nope", `{{secrets "x"}}`: `function "secrets" not defined`, "{{range 5}}{{end}}": "cannot be used", "{{": "unclosed action",
	} {
		err := ValidateFile(&clusterpb.FileSpec{Kind: file.Secret, Name: "key", Template: true}, []byte(in))
		if err == nil || !strings.Contains(err.Error(), want) || !strings.HasPrefix(err.Error(), "secret key: ") {
			t.Errorf("%s: %v, want %q", in, err, want)
		}
	}
	big := template.New(template.Values{}).With(map[string]template.Call{"secret": func(string) (string, error) { return strings.Repeat("x", 500<<10), nil }})
	if _, err := big.Expand(strings.Repeat(`{{if eq (secret "x") "y"}}{{end}}`, 3)); err == nil || !strings.Contains(err.Error(), "more than") {
		t.Errorf("expanding an overly expensive template: %v, want a limit error", err)
	}
}

func TestValidateTree(t *testing.T) {
	tree, err := configtree.Pack(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		spec    *clusterpb.FileSpec
		content []byte
	}{
		"valid":    {&clusterpb.FileSpec{Kind: file.Config}, tree},
		"text":     {&clusterpb.FileSpec{Kind: file.Config}, []byte("listen 80;")},
		"secret":   {&clusterpb.FileSpec{Kind: file.Secret}, tree},
		"template": {&clusterpb.FileSpec{Kind: file.Config, Template: true}, tree},
		"driver":   {&clusterpb.FileSpec{Kind: file.Secret, Driver: "vault"}, nil},
	} {
		c.spec.Name, c.spec.Tree = name, true
		if err := ValidateFile(c.spec, c.content); (err == nil) == (name == "text" || name == "driver") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
