package layout

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/muster/muster/internal/volume/project"
)

// checkout returns a new project directory with a compose file and the given files.
func checkout(t *testing.T, files string) string {
	t.Helper()
	dir := t.TempDir()
	for name := range strings.FieldsSeq("compose.yaml " + files) {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte("x"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// decide returns the result of a first deploy for a mount in the short syntax.
func decide(dir, mount string) string {
	parts := strings.Split(mount, ":")
	l := New(Input{Stack: "s", Dir: dir, Mounts: []Mount{{Source: parts[0], Target: parts[1], ReadOnly: len(parts) > 2}}})
	at, inVolume := l.Locate(Path(parts[0]))
	switch {
	case !inVolume:
		return "upload"
	case l.Describe(at.Volume).Content == project.Nothing:
		return "empty volume"
	}
	return "import"
}

func TestWrittenDirectoriesBecomeVolumes(t *testing.T) {
	for _, tt := range []struct{ files, mount, want string }{
		{"", ".:/state", "empty volume"},
		{"", ".:/state:ro", "upload"},
		{"main.py", ".:/app", "upload"},
		{".env", ".:/app", "upload"},
		{"stacks/compose.yaml", "./stacks:/stacks", "upload"},
		{"wg0.conf", ".:/etc/wireguard", "import"},
		{"certs/live/privkey.pem", "./certs:/etc/letsencrypt", "import"},
		{"certs/live/privkey.pem", "./certs:/etc/letsencrypt:ro", "upload"},
		{"data/blog/images/a.png", "./data/blog:/var/lib/blog/content", "import"},
		{"volumes/chat/config/config.json", "./volumes/chat/config:/chat/config", "import"},
		{"data/nginx/default.conf", "./data/nginx:/etc/nginx/conf.d", "upload"},
		{"data/app/package.json", "./data/app:/app", "upload"},
		{"volumes/fn/main/index.ts volumes/fn/deno.jsonc", "./volumes/fn:/home/deno/functions", "upload"},
		{"volumes/box/conf/config.yaml volumes/box/conf/config.yaml.example", "./volumes/box/conf:/conf", "upload"},
		{"volumes/box/deps/python-requirements.txt", "./volumes/box/deps:/deps", "upload"},
		{"volumes/box/config.yaml volumes/box/state.json", "./volumes/box:/box", "import"},
		{"volumes/box/config.yaml", "./volumes/box:/box/data", "import"},
		{"volumes/dumps/monday.sql", "./volumes/dumps:/dumps", "import"},
		{"volumes/wiki/home.md", "./volumes/wiki:/pages", "import"},
		{"auth/configuration.yml", "./auth:/config", "import"},
		{"auth/configuration.yml", "./auth:/config:ro", "upload"},
		{"db/migrations/1.sql", "./db/migrations:/migrations", "upload"},
	} {
		if got := decide(checkout(t, tt.files), tt.mount); got != tt.want {
			t.Errorf("%s with files %q: got %s, want %s", tt.mount, tt.files, got, tt.want)
		}
	}
}

func TestDirectoryOfAnotherUserIsData(t *testing.T) {
	dir := checkout(t, "config/settings.xml")
	if got := decide(dir, "./config:/app/config"); got != "upload" {
		t.Errorf("the user's own directory: got %s, want upload", got)
	}
	if err := os.Chown(filepath.Join(dir, "config"), os.Geteuid()+1, -1); err != nil {
		t.Skipf("this user cannot change owners: %v", err)
	}
	for mount, want := range map[string]string{"./config:/app/config": "import", "./config:/app/config:ro": "upload", "./config:/etc/app": "upload"} {
		if got := decide(dir, mount); got != want {
			t.Errorf("%s: got %s, want %s", mount, got, want)
		}
	}
}
