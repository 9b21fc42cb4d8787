package contexts

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/textfile/textfiletest"
	"github.com/muster/muster/proto/userkey"
)

// files returns the contents of context files, each mapped to a substring of its expected error. It
// also returns the token that they contain.
func files(t testing.TB) (_ map[string]string, token string) {
	t.Helper()
	cert, key, _, err := userkey.NewCertificate("alice", time.Now().Add(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	token = userkey.NewToken().Secret()
	tcp := func(format string, args ...any) string {
		return fmt.Sprintf(`{"hosts":["tcp://a","tcp://b"],"ca":%q,%s}`, cert, fmt.Sprintf(format, args...))
	}
	return map[string]string{
		tcp(`"token":%q`, token):                    "",
		tcp(`"certificate":%q,"key":%q`, cert, key): "",
		tcp(`"of a newer client":1`):                "",
		tcp(`"certificate":%q`, cert):               "certificate and key",
		tcp(`"token":%q,"key":%q`, token, key):      "not both",
		tcp(`"token":%q`, token+"x"):                "token",
		tcp(`"description":"\u001b[2J"`):            "description",

		base64.StdEncoding.EncodeToString([]byte(`{"hosts":["ssh://a"]}`)) + "\n": "",

		token:                                   "not a context",
		`{}`:                                    "0 hosts",
		`{"hosts":[null]}`:                      "empty",
		`{"hosts":["tcp://a"]}`:                 "root certificate",
		`{"hosts":["ssh://-oProxyCommand=id"]}`: "must be",
		`{"hosts":["tcp://a","ssh://b"]}`:       "several hosts",
		`{"hosts":["ssh://b"],"token":"x"}`:     "tcp:// hosts only",
	}, token
}

func TestParse(t *testing.T) {
	all, token := files(t)
	for file, want := range all {
		_, err := Parse([]byte(file))
		if got := fmt.Sprint(err); (err == nil) != (want == "") || !strings.Contains(got, want) || strings.Contains(got, token) {
			t.Errorf("%s: %v, want %q and no token", file, err, want)
		}
	}
}

func TestParseEveryForm(t *testing.T) {
	for name, form := range textfiletest.Forms("{\n\"hosts\": [\"ssh://a\"]\n}\n") {
		for _, file := range []string{form, base64.StdEncoding.EncodeToString([]byte(form))} {
			if c, err := Parse([]byte(file)); err != nil || len(c.Hosts) != 1 {
				t.Errorf("%s: got %v, %v", name, c.Hosts, err)
			}
		}
	}
}

func FuzzParse(f *testing.F) {
	all, _ := files(f)
	for file := range all {
		f.Add([]byte(file))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		c, err := Parse(data)
		if err != nil {
			return
		}
		data, _ = c.Marshal()
		if again, err := Parse(data); err != nil || !slices.Equal(again.Hosts, c.Hosts) || again.Token != c.Token {
			t.Errorf("%v reads back as %v, %v", c, again, err)
		}
	})
}

func TestCredentialsArePrivate(t *testing.T) {
	all, _ := files(t)
	for file := range all {
		c, err := Parse([]byte(file))
		if err != nil || !c.HasCredential() {
			continue
		}
		s := Store{filepath.Join(t.TempDir(), "contexts")}
		c.Name = "prod"
		if err := s.Create(c); err != nil {
			t.Fatal(err)
		}
		if got, err := s.Get("prod"); err != nil || got.Credential != c.Credential {
			t.Errorf("read back %v, %v", got, err)
		}
		if err := os.Chmod(filepath.Join(s.dir, "prod.json"), 0o640); err != nil {
			t.Fatal(err)
		}
		if _, err := s.Get("prod"); !strings.Contains(fmt.Sprint(err), "chmod 600") {
			t.Errorf("group-readable file: %v, want a chmod hint", err)
		}
	}
}

func TestInvalidNamesAreRejected(t *testing.T) {
	for _, name := range []string{"", Default, "../x", "a/b", ".hidden", "-f", "a\n", strings.Repeat("a", maxName+1)} {
		if err := (Store{t.TempDir()}).Remove(name); !errdefs.IsInvalidArgument(err) {
			t.Errorf("%q: %v", name, err)
		}
	}
}

// Earlier releases reject a context whose field "hosts" has several ssh hosts.
func TestSeveralSSHHostsAreStoredCompatibly(t *testing.T) {
	c, err := Parse([]byte(`{"hosts":["ssh://a","ssh://b"]}`))
	if err != nil {
		t.Fatal(err)
	}
	data, _ := c.Marshal()
	if got, want := strings.Join(strings.Fields(string(data)), ""), `{"hosts":["ssh://a"],"fallbackHosts":["ssh://b"]}`; got != want {
		t.Errorf("stored as %s, want %s", got, want)
	}
	if c, err = Parse(data); err != nil || fmt.Sprint(c.Hosts) != "[ssh://a ssh://b]" {
		t.Errorf("read back as %v, %v", c.Hosts, err)
	}
}
