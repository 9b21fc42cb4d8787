// Package laptop follows the README as a user who has a clone, Go, git and ssh, but no root, make or C compiler.
package laptop

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/internal/manual"
	"github.com/muster/muster/integration/internal/minio"
	"github.com/muster/muster/integration/internal/pebble"
	"github.com/muster/muster/integration/internal/peer"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/servers"
	"github.com/muster/muster/integration/pack"
	"github.com/muster/muster/internal/programs"
)

// test is the name that marks the manual's blocks for [Laptop.Follow].
const test = "TestFromAClone"

// cloneScript clones the working tree of the checkout $1 as Git for Windows does. It then converts the embedded scripts
// anyway, as in a checkout that predates .gitattributes.
const cloneScript = `mkdir upstream
git -C "$1" ls-files -z --cached --others --exclude-standard | tar -C "$1" -c --null --ignore-failed-read -T - | tar -x -C upstream
printf '[gc]\nauto = 0\n[user]\nname = a\nemail = a@example.org\n' >home/.gitconfig
(cd upstream; git init -q; git add -A; git commit -qm first)
git clone -q -c core.autocrlf=true -c core.fileMode=false upstream muster
cd muster
test -z "$(git ls-files --eol | grep w/crlf)"
git ls-files 'tools/install/*' '*.sh' | grep -v '\.go$' | xargs sed -i 's/$/\r/'
find . -type f -perm /111 -exec chmod -x {} +`

// homeScript creates the project, and the settings that a removed Docker Desktop leaves.
const homeScript = `mkdir shop home/.docker tmp
printf 'FROM busybox:latest\nRUN mkdir /www && echo Welcome >/www/index.html\nCMD ["httpd", "-f", "-p", "8000", "-h", "/www"]\n' >shop/Dockerfile
echo DB_PASSWORD=secret >shop/.env
echo '{"auths": {}, "credsStore": "desktop", "currentContext": "desktop-linux"}' >home/.docker/config.json
ln -s "$(go env GOROOT)/bin/go" "$(command -v git)" bin`

// cachesScript prepares the overlays through which the user gets the host's Go caches. The upper directories make them
// writable.
const cachesScript = `mkdir -p caches/build/upper caches/build/work caches/build/merged caches/mod/upper caches/mod/work caches/mod/merged
(cd "$1"; ls -d ??) | (cd caches/build/upper; xargs mkdir; date +%s >trim.txt)`

// enterScript runs the script $SCRIPT as nobody, in a mount namespace with the overlays. $MOUNT adds mounts.
const enterScript = `overlay() { mount -t overlay -o "lowerdir=$2,upperdir=caches/$1/upper,workdir=caches/$1/work" overlay "caches/$1/merged"; }
overlay build "$1"; overlay mod "$2"; eval "$MOUNT"
exec setpriv --reuid 65534 --regid 65534 --clear-groups --no-new-privs env PATH="$PWD/bin" TMPDIR="$PWD/tmp" \
  GOCACHE="$PWD/caches/build/merged" GOMODCACHE="$PWD/caches/mod/merged" GOPROXY=off GOTOOLCHAIN=local GOGC=400 /bin/sh -ec "$SCRIPT"`

// Laptop is the user's computer, and three empty servers. The directory "muster" there is a clone of "upstream".
type Laptop struct {
	*servers.Servers
	t                      *testing.T
	goCache, goModuleCache string
	ca                     *pebble.Server
	replacements           []string // pairs of a placeholder in the manual and its value
	exports                string   // restores the shell's variables
	mount                  string   // additional mounts
}

// New boots the servers. Until [Laptop.PublishRunc], the build cannot download runc.
func New(t *testing.T) *Laptop {
	t.Helper()
	needs.Programs(t, "go", "git", "curl")
	minioProgram, pebbleProgram := needs.Cached(t, "minio/bin/minio"), needs.Cached(t, "pebble/pebble")
	l := &Laptop{Servers: servers.Boot(t, 3), t: t}
	l.goCache, l.goModuleCache, _ = strings.Cut(strings.TrimSpace(story.MustRunAtRepoRoot(t, "go env GOCACHE GOMODCACHE")), "\n")
	l.Must(`set -- "$CHECKOUT"; (`+cloneScript+`); `+homeScript+"\n"+`set -- "$CACHE"; `+cachesScript, "CHECKOUT="+checkout.Dir(), "CACHE="+l.goCache)
	for name, image := range map[string]pack.Image{"postgres": story.PostgresWithClients("postgres:17"), "busybox": pack.Busybox("busybox:latest")} {
		l.Must(`cp "$FROM" `+name+".tar", "FROM="+peer.Archive(t, image))
	}
	for i, n := range l.Nodes {
		l.replace(fmt.Sprint("192.0.2.", 10+i), n.Addr.String())
	}
	l.exports = fmt.Sprintf("export AWS_ACCESS_KEY_ID=%s AWS_SECRET_ACCESS_KEY=%s AWS_ENDPOINT_URL=%s\n", minio.User, minio.Password, minio.Start(t, minioProgram, l.Rack))
	l.ca = pebble.Start(t, fleet.Of(l.Rack, t), pebbleProgram, 90*24*time.Hour, map[string]netip.Addr{"shop.example.org.": l.Nodes[0].Addr})
	close(l.ca.Resume)
	l.Must("cp " + l.ca.Path("server.pem") + " ca.pem")
	l.replace("swarm init", fmt.Sprintf("swarm init --acme-directory https://%s:14000/dir --acme-ca ../ca.pem", l.ca.Host.Addr))
	web := l.serveWeb()
	l.replace("acme-backups", "acme", "https://hooks.example.org", web)
	// The other architecture would double the time to compile.
	l.replace("go run ./tools/build", "go run ./tools/build --arch "+runtime.GOARCH+" --runc-url "+web+"/runc")
	l.Must("chmod 755 ..; chown -hR 65534:65534 .")
	l.Sh(`test ! -w /usr/local; for program in make cc gcc clang sh sudo; do if command -v $program; then exit 1; fi; done`)
	return l
}

func (l *Laptop) replace(pairs ...string) { l.replacements = append(l.replacements, pairs...) }

// Try runs a script as the user, in the laptop's directory. Its result has all output in Stdout.
func (l *Laptop) Try(script string) nodes.Result {
	l.t.Helper()
	return l.Run(`SCRIPT=$USER_SCRIPT exec unshare --mount sh -ec "$ENTER" sh "$CACHE" "$MODULES"`,
		"GOFLAGS="+programs.GoFlags, // lets "go run" use the host's cache too
		"ENTER="+enterScript, "CACHE="+l.goCache, "MODULES="+l.goModuleCache, "MOUNT="+l.mount, "USER_SCRIPT=exec 2>&1\n"+l.exports+script)
}

// Sh is like Try, but ends the test if the script fails.
func (l *Laptop) Sh(script string) string {
	l.t.Helper()
	r := l.Try(script)
	l.t.Logf("$ %s\n%s", script, r.Stdout)
	if r.Exit != 0 {
		l.t.Fatalf("exit status %d\n%s", r.Exit, r.Stderr)
	}
	return r.Stdout
}

// Follow runs the marked blocks of a page, whose path is relative to docs/, and returns their output. muster's commands
// run in the project, and the others in the clone.
func (l *Laptop) Follow(page string) (output string) {
	l.t.Helper()
	for _, b := range manual.Read(l.t, page, story.Document(l.t, page), func(string) bool { return false }) {
		if b.File == "compose.yaml" {
			b.Write(l.t, filepath.Join(l.Laptop, "shop"))
		}
		for _, e := range b.Commands {
			if b.Test == test {
				output += l.follow(e)
			}
		}
	}
	return output
}

func (l *Laptop) follow(e manual.Example) string {
	l.t.Helper()
	line, dir := strings.NewReplacer(l.replacements...).Replace(e.Command), "muster"
	switch {
	case strings.HasPrefix(line, "export "):
		l.exports += line + "\n"
	case strings.HasPrefix(line, "muster "):
		dir = "shop"
	}
	if strings.Contains(line, "stack deploy") { // there is no registry
		l.Sh("muster image load -i postgres.tar; muster image load -i busybox.tar")
	}
	start := time.Now()
	r := l.Try("cd " + dir + "; " + line)
	l.t.Logf("$ %s (%s)\n%s%s", e.Command, time.Since(start).Round(time.Second), r.Stdout, r.Stderr)
	e.Check(l.t, r.Exit, r.Stdout)
	if strings.Contains(line, "stack deploy") {
		l.AwaitSite(l.Nodes[0])
	}
	return r.Stdout
}

// AwaitSite waits until a server serves the application over HTTPS.
func (l *Laptop) AwaitSite(n *nodes.Node) {
	l.t.Helper()
	script := fmt.Sprintf(`[ -e root.pem ] || curl -fsS --cacert ca.pem -o root.pem https://%s:15000/roots/0
		curl -fsS --max-time 10 --cacert root.pem --resolve shop.example.org:443:%s https://shop.example.org | grep Welcome || { sleep 1; false; }`,
		l.ca.Host.Addr, n.Addr)
	l.Eventually("the site on "+n.Name, 3*time.Minute, func() error {
		if r := l.Run(script); r.Exit != 0 {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
}

func (l *Laptop) write(name string, content []byte) {
	l.t.Helper()
	path := filepath.Join(l.Laptop, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		l.t.Fatal(err)
	}
	if err := os.WriteFile(path, content, 0o755); err != nil {
		l.t.Fatal(err)
	}
}
