package login

import (
	"encoding/base64"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/muster/muster/internal/textfile/textfiletest"
	"github.com/muster/muster/proto/credential"
)

// helper is a fake docker-credential helper that looks up one registry per call.
const helper = `#!/bin/sh
read -r key
case "$key" in
helped.example.com) echo '{"ServerURL":"helped.example.com","Username":"hank","Secret":"s3"}' ;;
https://index.docker.io/v1/) echo '{"Username":"hub","Secret":"s4"}' ;;
token.example.com) echo '{"Username":"<token>","Secret":"t0ken"}' ;;
garbled.example.com) echo secret ;;
broken.example.com) echo 'no keychain'; exit 2 ;;
*) echo 'credentials not found in native keychain'; exit 1 ;;
esac
`

func TestFor(t *testing.T) {
	dir := t.TempDir()
	login := base64.StdEncoding.EncodeToString([]byte("ann:p:w"))
	config := `{
		"auths": {
			"https://index.docker.io/v1/": {"auth": "` + login + `"},
			"https://registry.example.com/v2/": {"auth": "` + login + `"},
			"bad.example.com": {"auth": "???"}
		},
		"credHelpers": {"helped.example.com": "test", "token.example.com": "test", "broken.example.com": "test", "empty.example.com": "test",
			"garbled.example.com": "test", "none.example.com": "none", "path.example.com": "../test"}
	}`
	write(t, filepath.Join(dir, "config.json"), config, 0o600)
	bin := t.TempDir()
	write(t, filepath.Join(bin, "docker-credential-test"), helper, 0o700)
	t.Setenv("PATH", bin+string(os.PathListSeparator)+os.Getenv("PATH"))

	ann := func(host string) map[string]string {
		return map[string]string{"username": "ann", "password": "p:w", "identitytoken": "", "serveraddress": host}
	}
	tests := map[string]struct {
		image   string
		want    map[string]string
		wantErr string
		warning string
	}{
		"hub":                       {"nginx", ann("docker.io"), "", ""},
		"registry":                  {"registry.example.com/a:1", ann("registry.example.com"), "", ""},
		"no login":                  {"other.example.com/a", nil, "", ""},
		"helper":                    {"helped.example.com/a", map[string]string{"username": "hank", "password": "s3", "identitytoken": "", "serveraddress": "helped.example.com"}, "", ""},
		"token":                     {"token.example.com/a", map[string]string{"username": "", "password": "", "identitytoken": "t0ken", "serveraddress": "token.example.com"}, "", ""},
		"helper has no credentials": {"empty.example.com/a", nil, "", ""},
		"helper fails":              {"broken.example.com/a", nil, "", "no keychain (exit status 2); continuing without credentials"},
		"no such helper":            {"none.example.com/a", nil, "", "docker-credential-none: get credentials for none.example.com: exec"},
		"helper output is not JSON": {"garbled.example.com/a", nil, "", "is not valid JSON"},
		"helper name is a path":     {"path.example.com/a", nil, "", "specified by its name suffix"},
		"not base64":                {"bad.example.com/a", nil, "is not base64", ""},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			var warned string
			got, err := For(t.Context(), func(string) string { return dir }, tt.image, func(text string) { warned = text })
			if tt.warning != "" {
				if err != nil || got != "" || !strings.Contains(warned, tt.warning) || strings.Contains(warned, "\n") {
					t.Errorf("%q, %v, warned %q, want no login and %q", got, err, warned, tt.warning)
				}
				return
			}
			if warned != "" {
				t.Errorf("warned %q", warned)
			}
			if tt.wantErr != "" {
				if err == nil || !strings.Contains(err.Error(), tt.wantErr) {
					t.Errorf("error = %v, want %q", err, tt.wantErr)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			var login map[string]string
			if got != "" {
				b, err := base64.URLEncoding.DecodeString(got)
				if err != nil {
					t.Fatal(err)
				}
				if err := json.Unmarshal(b, &login); err != nil {
					t.Fatal(err)
				}
			}
			if diff := cmp.Diff(tt.want, login); diff != "" {
				t.Errorf("login (-want +got):\n%s", diff)
			}
		})
	}
}

func TestFormsOfLogin(t *testing.T) {
	bin := t.TempDir()
	write(t, filepath.Join(bin, "docker-credential-test"), helper, 0o700)
	t.Setenv("PATH", bin+string(os.PathListSeparator)+os.Getenv("PATH"))
	auths := func(key, login string) string {
		return `{"auths": {"` + key + `": {"auth": "` + base64.StdEncoding.EncodeToString([]byte(login)) + `"}}}`
	}
	ann := credential.Login{Username: "ann", Password: "pw", ServerAddress: "docker.io"}
	hub := credential.Login{Username: "hub", Password: "s4", ServerAddress: "docker.io"}
	for name, tt := range map[string]struct {
		config, variable string
		want             credential.Login
	}{
		"helper under the address of Docker Hub": {config: `{"credHelpers": {"https://index.docker.io/v1/": "test"}}`, want: hub},
		"helper under the name of Docker Hub":    {config: `{"credHelpers": {"docker.io": "test"}}`, want: hub},
		"login under the name of Docker Hub":     {config: auths("docker.io", "ann:pw"), want: ann},
		"variable overrides helper":              {`{"credsStore": "test"}`, auths(credential.HubAddress, "ann:pw"), ann},
		"variable for another registry":          {`{"credsStore": "test"}`, auths("other.example.com", "ann:pw"), hub},
		"UTF-16":                                 {config: textfiletest.Forms(auths(credential.HubAddress, "ann:pw"))["UTF-16LE"], want: ann},
		"login without a password":               {config: auths("docker.io", "ann"), want: credential.Login{Username: "ann", ServerAddress: "docker.io"}},
		"byte order mark":                        {config: "\ufeff" + auths(credential.HubAddress, "ann:pw"), want: ann},
		"empty file":                             {},
		"registry token": {
			config: `{"auths": {"docker.io": {"registrytoken": "rt"}}}`, want: credential.Login{RegistryToken: "rt", ServerAddress: "docker.io"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			write(t, filepath.Join(dir, "config.json"), tt.config, 0o600)
			t.Setenv("DOCKER_AUTH_CONFIG", tt.variable)
			header, err := For(t.Context(), func(string) string { return dir }, "nginx", func(text string) { t.Error(text) })
			if got, _ := credential.Parse(header); err != nil || got != tt.want {
				t.Errorf("For = %+v, %v, want %+v", got, err, tt.want)
			}
		})
	}
}

func TestMissingConfigYieldsNoLogin(t *testing.T) {
	home := t.TempDir()
	getenv := func(name string) string { return map[string]string{"HOME": home}[name] }
	if got, err := For(t.Context(), getenv, "nginx", func(string) {}); got != "" || err != nil {
		t.Errorf("For = %q, %v, want none", got, err)
	}
	if err := os.Mkdir(filepath.Join(home, ".docker"), 0o700); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(home, ".docker", "config.json"), "{", 0o600)
	if _, err := For(t.Context(), getenv, "nginx", func(string) {}); err == nil {
		t.Error("a broken config was read")
	}
}

// TestHelperChildDoesNotBlock checks that the helper's response is used even while a child process of the helper
// keeps the output open.
func TestHelperChildDoesNotBlock(t *testing.T) {
	dir, bin := t.TempDir(), t.TempDir()
	write(t, filepath.Join(dir, "config.json"), `{"credsStore": "slow"}`, 0o600)
	write(t, filepath.Join(bin, "docker-credential-slow"), "#!/bin/sh\n(sleep 10; touch "+filepath.Join(bin, "done")+") &\necho '{\"Username\":\"ann\",\"Secret\":\"s\"}'\n", 0o700)
	t.Setenv("PATH", bin+string(os.PathListSeparator)+os.Getenv("PATH"))
	got, err := For(t.Context(), func(string) string { return dir }, "nginx", func(text string) { t.Error(text) })
	if err != nil || got == "" {
		t.Errorf("For = %q, %v", got, err)
	}
	if _, err := os.Stat(filepath.Join(bin, "done")); err == nil {
		t.Error("For waited for the credential helper's child process")
	}
}

// TestNoHome checks that without HOME the user's home directory is looked up, and nothing is read
// from the current directory.
func TestNoHome(t *testing.T) {
	here := t.TempDir()
	if err := os.Mkdir(filepath.Join(here, ".docker"), 0o700); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(here, ".docker", "config.json"), "{", 0o600)
	t.Chdir(here)
	if dir := directory(func(string) string { return "" }); dir != "" && !filepath.IsAbs(dir) {
		t.Errorf("logins are read from %s", dir)
	}
}

func write(t *testing.T, path, text string, mode os.FileMode) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), mode); err != nil {
		t.Fatal(err)
	}
}

func TestLimitAppliesToCopy(t *testing.T) {
	b := &limitedBuffer{left: 3}
	if _, err := io.Copy(b, io.LimitReader(strings.NewReader("abcdef"), 6)); err != nil || b.kept.String() != "abc" {
		t.Errorf("kept %q, %v; want the first 3 bytes", b.kept.String(), err)
	}
}
