package snapshothook

import (
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
)

func TestCommands(t *testing.T) {
	for value, want := range map[string][]string{
		"":                  nil,
		`["dump", "a b"]`:   {"dump", "a b"},
		"dump >$DIR/{{.X}}": {"/bin/sh", "-c", "dump >$DIR/{{.X}}"},
		"[ -f a ] || dump":  {"/bin/sh", "-c", "[ -f a ] || dump"},
		"null":              {"/bin/sh", "-c", "null"},
	} {
		if s, err := Parse(map[string]string{PreLabel: value, "other": "x"}); err != nil || !slices.Equal(s.Pre, want) || !s.Freeze {
			t.Errorf("%q: got %+v, %v; want %q", value, s, err, want)
		}
	}
}

func TestInvalidLabels(t *testing.T) {
	for _, label := range []string{"before=x", "freeze=no", "freeze=", "timeout=5", "timeout=0s", "pre=[]", `post=[""]`, "pre=" + strings.Repeat("x", 4001)} {
		key, value, _ := strings.Cut(Prefix+label, "=")
		if err := Validate(map[string]string{key: value}); !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), key) {
			t.Errorf("%.20s: got %v", label, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("pre", `["a"]`)
	f.Add("timeout", "1m")
	f.Fuzz(func(t *testing.T, key, value string) {
		if s, err := Parse(map[string]string{Prefix + key: value}); err == nil && (s.Timeout <= 0 || s.Pre != nil && s.Pre[0] == "") {
			t.Errorf("accepted %+v", s)
		}
	})
}
