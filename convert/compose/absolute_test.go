package compose_test

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/convert/compose"
	"github.com/muster/muster/internal/volume/project"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	systempb "github.com/muster/muster/proto/system/v1"
)

// bindTrial is one deploy from a new client, whose checkout is ~/src/app.
type bindTrial struct {
	// mounts belong to the only service. more has its other keys, and lists those of the top-level x-muster.
	mounts, more, lists string
	// files are the client's, relative to its home directory. A file named key is private.
	files string
	// nodes has the paths of n1, n2 and so on, separated by "|". A node may instead be "down" or "old". n1 is
	// the only manager, and the word "reader" grants a worker read access.
	nodes  string
	denied bool
	// want matches the mounts and the warnings, or the error.
	want string
}

func (b bindTrial) hosts(_ string, paths []string) project.Hosts {
	if b.denied {
		return project.Hosts{Denied: true}
	}
	hosts := project.Hosts{UsedBy: map[string]string{"/srv/used": "s_old", "/etc/used": "s_old"}}
	for i, has := range strings.Split(b.nodes, "|") {
		n := project.HostPaths{Reported: has != "down" && has != "old", Missing: make(map[string]*systempb.MissingPath), Node: &clusterpb.Node{
			Description: &clusterpb.NodeDescription{Hostname: "n" + string(rune('1'+i))},
		}}
		n.Node.Role = clusterpb.NodeRole_NODE_ROLE_WORKER
		if i == 0 {
			n.Node.Role = clusterpb.NodeRole_NODE_ROLE_MANAGER
		}
		if slices.Contains(strings.Fields(has), "reader") {
			n.Node.Spec = &clusterpb.NodeSpec{Labels: map[string]string{call.AccessLabel: call.AccessRead}}
		}
		if has != "down" {
			n.Node.Status = &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_READY}
		}
		for _, p := range paths {
			if !slices.ContainsFunc(strings.Fields(has), func(suffix string) bool { return strings.HasSuffix(p, suffix) }) {
				n.Missing[p] = cmp.Or(map[string]*systempb.MissingPath{
					"/nas/films": {Unmounted: "/nas"}, "/tank/films": {EmptyParent: "/tank"}, "/opt/app": {EmptyParent: "/opt"},
				}[p], &systempb.MissingPath{})
			}
		}
		hosts.Nodes = append(hosts.Nodes, n)
	}
	return hosts
}

// run checks the result, and applies it to the stack's state.
func (b bindTrial) run(t *testing.T, state *project.Deployed) {
	t.Helper()
	home := t.TempDir()
	t.Setenv("HOME", home)
	for name := range strings.FieldsSeq(b.files) {
		must(0, os.MkdirAll(filepath.Dir(filepath.Join(home, name)), 0o755))
		must(0, os.WriteFile(filepath.Join(home, name), []byte("x"), 0o644))
		if filepath.Base(name) == "key" {
			must(0, os.Chmod(filepath.Join(home, name), 0o600))
		}
	}
	dir := filepath.Join(home, "src", "app")
	must(0, os.MkdirAll(dir, 0o755))
	o := fromText(dir, strings.ReplaceAll("{x-muster: {"+b.lists+"}, services: {a: {image: a, volumes: ["+b.mounts+"], "+b.more+"}}}", "/LITERAL", home))
	o.Environ = []string{"HOME=" + home, "PWD=" + dir, "CONFIG=~/.meet"}
	deploy := &project.Deploy{Lookup: func(string) project.Deployed { return *state }, FindPaths: b.hosts}
	s, err := compose.Load(project.WithDeploy(t.Context(), deploy), o)
	var got string
	if err != nil {
		got = "error " + err.Error()
	} else {
		got = describeBinds(s, deploy.Volumes)
		state.Objects, state.Inputs = s.Objects, s.Inputs
		for _, v := range deploy.Volumes {
			state.Volumes[v.Name] = project.StoredVolume{Path: v.Path, Used: true}
		}
	}
	got = regexp.MustCompile(`stdin:1: \S+: `).ReplaceAllString(strings.ReplaceAll(got, home, "/HOME"), "")
	if !regexp.MustCompile("^" + b.want + "$").MatchString(got) {
		t.Errorf("%s on nodes %q:\n got %s\nwant %s", b.mounts, b.nodes, got, b.want)
	}
}

func describeBinds(s *compose.Stack, volumes []project.Volume) string {
	var got []string
	c := s.Objects.GetServices()[0].GetSpec().GetTask().GetContainers()[0]
	for _, m := range c.GetMounts() {
		if v := m.GetVolume(); v != nil {
			got = append(got, strings.TrimSpace("volume "+project.PathOf(v.GetVolume())+" "+v.GetSubpath()))
		} else {
			got = append(got, "host "+m.GetBind().GetSource())
		}
	}
	for _, f := range c.GetFiles() {
		if f.GetWritable() {
			got = append(got, "writable copy "+f.GetTarget())
		} else {
			got = append(got, "copy "+f.GetTarget())
		}
	}
	if slices.ContainsFunc(volumes, func(v project.Volume) bool { return v.Content != project.Nothing }) {
		got = append(got, "import")
	}
	return strings.Join(append(got, s.Warnings...), ", ")
}

func newState() *project.Deployed {
	return &project.Deployed{Volumes: make(map[string]project.StoredVolume)}
}

const onFirstNode = "deploy: {placement: {constraints: [node.hostname==n1]}}"

func TestAbsoluteBindsOfANewStack(t *testing.T) {
	for _, b := range []bindTrial{
		{mounts: "/path/to/config:/config", nodes: "|", want: "volume /path/to/config"},
		{mounts: "{type: bind, source: /path/to/media/, target: /m}", want: "volume /path/to/media"},
		{mounts: "/opt/app:/a, '/opt/app/db:/b:ro', ./x:/x", want: "volume /opt/app, volume /opt/app db, volume x"},
		{mounts: "/opt/acme.json:/acme.json", want: "volume /opt/acme.json acme.json"},
		{mounts: "/etc/certs:/a, '/etc/certs:/b:ro'", want: "volume /etc/certs, volume /etc/certs"},
		{mounts: "/srv/a:/a", nodes: "|/srv/a", want: "host /srv/a"},
		{mounts: "'/srv/{{.Node.Hostname}}:/a'", want: `host /srv/\S+`},
		{mounts: "{type: bind, source: /a, target: /a, bind: {create_host_path: true}}", want: "host /a"},
		{mounts: "/srv/a/b:/a", lists: "host: [/srv/a]", want: "host /srv/a/b"},
		{mounts: "/srv/a:/a", lists: "data: [/srv/a]", nodes: "/srv/a", want: "volume /srv/a"},

		{mounts: "'/path/to/media:/m:ro'", want: "copy /m, /path/to/media is missing, so an empty directory is mounted.*"},
		{mounts: "'/run/dbus:/run/dbus:ro'", want: "/run/dbus exists on no node, so it is not mounted"},
		{mounts: "/etc/timezone:/etc/timezone, /etc/localtime:/l", nodes: "/etc/localtime", want: "host /etc/localtime, /etc/timezone .* not mounted"},
		{mounts: "'/etc/os-release:/o:ro', /lib/modules:/m", want: "/etc/os-release .* not mounted, /lib/modules .* not mounted"},
		{mounts: "'/etc/app/app.conf:/app.conf:ro'", want: `error the file /etc/app/app.conf exists neither .* \./app.conf.*`},
		{mounts: "/path/to/x:/etc/caddy/Caddyfile", want: "error the file /path/to/x exists neither .*"},
		{mounts: "'/var/run/docker.sock:/a:ro', /var/run/docker.sock:/b", want: "error .* /run/muster/docker.sock: mount that path instead.*"},
		{mounts: "/dev/dri:/dev/dri", want: "error /dev/dri exists on no node, and a volume cannot replace it.*create_host_path"},
		{mounts: "/usr/bin/ffmpeg:/f", want: "error .* a volume cannot replace it.*"},
		{mounts: "./a:/a", lists: "host: [./a]", want: "error must be an absolute path.*"},
		{mounts: "/a:/a", lists: "data: [/a], host: [/a/]", want: "error /a/ is also listed in x-muster.data.*"},
		{mounts: "/run/app:/a", lists: "data: [/run/app]", want: "error /run/app is a socket or an interface.*"},

		{mounts: "/mnt/nas/films:/f", want: "volume /mnt/nas/films, .* if a disk belongs at /mnt/nas, .*"},
		{mounts: "/tank/films:/f", want: "error .* /tank is empty on node n1.*x-muster.data"},
		{mounts: "'/tank/films:/f:ro'", want: "error .* /tank is empty on node n1.*"},
		{mounts: "'/etc/used:/u:ro'", want: "error .* service s_old has used it.*"},
		{mounts: "'/etc/app:/a:ro'", nodes: "|down", want: "error .* node n2 may have it.*"},
		{mounts: "'/nas/films:/f:ro'", want: "error .* /nas is not mounted on node n1.*"},
		{mounts: "/srv/used:/u", want: "error .* service s_old has used it.*x-muster.data"},
		{mounts: "'/srv/a:/a:ro', /srv/a/cache:/c", nodes: "/srv/a", want: "error /srv/a/cache .* with the host path /srv/a.*"},
		{mounts: "/srv/a:/a, /srv/a/cache:/c", nodes: "/srv/a", want: "host /srv/a, host /srv/a/cache, .* may create it through /srv/a.*"},
		{mounts: "/srv/a:/a, /srv/a/a.sock:/s", nodes: "/srv/a", want: "host /srv/a, host /srv/a/a.sock, .* may create it through /srv/a.*"},
		{mounts: "/etc/app.conf:/a", more: "deploy: {replicas: 0}", want: "host /etc/app.conf, .* the deploy starts no task.*"},
		{mounts: "/mnt/usb:/a", more: "deploy: {mode: replicated-job}, x-muster: {job: {schedule: '@daily'}}", want: "host /mnt/usb, .* starts no task.*"},
		{mounts: "/a:/a", nodes: "|/a", more: "scale: 0, " + onFirstNode + "}, b: {image: a, volumes: [/a:/a]", want: "host /a"},
		{mounts: "'/:/host:ro', /cache:/c", nodes: "/", want: "host /, volume /cache"},
		{mounts: "{type: bind, source: /a, target: /a, bind: {create_host_path: false}}", want: "error .* bind.create_host_path is false.*"},
		{mounts: "/a:/a", more: "deploy: {mode: global}", want: "error .* a global service.*"},

		{mounts: "/a:/a", nodes: "|down", want: "error .* node n2 may have it.*"},
		{mounts: "/a:/a", nodes: "|down", more: onFirstNode, want: "volume /a"},
		{mounts: "/a:/a", nodes: "|/a", more: onFirstNode, want: "error /a exists only on node n2, where service a cannot run.*"},
		{mounts: "/a:/a", nodes: "|old", want: "host /a, .* node n2 did not report.*"},
		{mounts: "/a:/a", nodes: "old", want: "host /a"},
		{mounts: "/a:/a, '/proc:/p:ro', ~/a:/b", denied: true, want: "host /a, host /proc, volume ~/a"},
	} {
		b.run(t, newState())
	}
}

func TestBindsOfTheClientsPaths(t *testing.T) {
	for _, b := range []bindTrial{
		{mounts: "'${CONFIG}/web:/a:Z', '${HOME}/.meet/web/x:/b', '${PWD}/data:/c', ./data/x:/d", want: "volume ~/.meet/web, volume ~/.meet/web x, volume data, volume data x"},
		{mounts: "{type: bind, source: '${HOME}/src/app/x', target: /a}, /LITERAL/y:/b", want: "volume ~/src/app/x, volume /HOME/y"},
		{mounts: ".:/a, ~/a:/b, /c:/c", want: `volume \., volume ~/a, volume /c`},
		{mounts: "~/data:/a", nodes: "/data", want: "host /HOME/data"},
		{mounts: "~data:/a", nodes: "/data", want: "host /HOME/data"},
		{mounts: "'${PWD}/conf:/a:ro'", files: "src/app/conf/a", want: "copy /a"},
		{mounts: "'~/app/conf:/a:ro'", files: "app/conf/a", want: "error ~/app/conf exists only on this computer.*"},
		{mounts: "~/token.json:/a", files: "token.json", want: "error ~/token.json exists only on this computer.*"},
		{mounts: "'~/app:/a:ro'", files: "app/key", lists: "upload: [~/app]", want: "copy /a, ~/app/key looks private.*"},
		{mounts: "'~/.ssh:/a:ro'", files: ".ssh/config", want: "error ~/.ssh exists only on this computer.*x-muster.upload.*"},
		{mounts: "~/.netrc:/a", files: ".netrc", want: "error ~/.netrc exists only on this computer.*"},
		{mounts: "'~/Documents:/a:ro'", files: "Documents/a", want: "error ~/Documents exists only on this computer.*"},
		{mounts: "'/LITERAL/a/b:/a:ro'", files: "a/b/c", want: "error /HOME/a/b exists only on this computer.*"},
		{mounts: "'~/.ssh:/a:ro'", files: ".ssh/config", lists: "upload: [~/.ssh]", want: "copy /a"},
		{mounts: "~/.meet:/a", files: ".meet/a", want: "volume ~/.meet, import"},
		{mounts: "/LITERAL/a/b:/a", files: "a/b/c", want: "volume /HOME/a/b, import"},
	} {
		b.run(t, newState())
	}
}

// Each deploy of a sequence comes from another client.
func TestAbsoluteBindsKeepTheirDecision(t *testing.T) {
	const several = "/a:/a, ~/b:/b, '${PWD}/c:/c', '/d:/d:ro', '/run/dbus:/e:ro'"
	const converted = "volume /a, volume ~/b, volume c, copy /d, /d is missing.*, /run/dbus .* not mounted"
	for _, sequence := range [][]bindTrial{
		{
			{mounts: several, want: converted},
			{mounts: several, nodes: "|down", want: converted},
			{mounts: several, nodes: "|old", want: converted},
			{mounts: several, denied: true, want: converted},
			{mounts: several, nodes: "/a /d /run/dbus", want: "host /d, host /run/dbus, volume /a, volume ~/b, volume c, /a exists on node n1, but .*"},
			{mounts: "/a/x:/x", nodes: "down", want: "volume /a x"},
			{mounts: "/a:/a", lists: "host: [/a]", want: "host /a"},
			{mounts: "/a:/a", nodes: "/a", want: "host /a"},
		},
		{
			{mounts: "/a:/a, '/etc/timezone:/t:ro'", nodes: "/a /etc/timezone", want: "host /a, host /etc/timezone"},
			{mounts: "/a:/a, '/etc/timezone:/t:ro'", nodes: "|down", want: "host /a, host /etc/timezone"},
			{mounts: "/a:/a, '/etc/timezone:/t:ro'", want: "host /a, /a exists on no node, but stays a host path.*not mounted"},
			{mounts: "/typo:/a", want: "error /typo .* would replace the host path /a.*"},
			{mounts: "/a:/a", lists: "data: [/a]", want: "volume /a"},
			{mounts: "/a:/a", want: "volume /a"},
		},
		{
			{mounts: "'/etc/app:/a:ro', '/run/db:/b:ro'", nodes: "/etc/app /run/db", want: "host /etc/app, host /run/db"},
			{mounts: "'/etc/app:/a:ro', '/run/db:/b:ro'", want: "host /etc/app, host /run/db, .* stays a host path.*"},
			{mounts: "~/a:/a", denied: true, want: "error ~/a .* would replace the host path /etc/app.*"},
		},
		{
			{mounts: "'${HOME}/data:/a', './conf:/b:ro'", files: "src/app/conf/a", want: "volume ~/data, copy /b"},
			{mounts: "/home/first/data:/a", want: "error /home/first/data .* would replace the volume for ~/data.*x-muster.data"},
			{mounts: "'/home/first/conf:/b:ro'", want: "error /home/first/conf .* would replace the config .*"},
			{mounts: "/home/first/data:/a", lists: "data: [/home/first/data]", want: "volume /home/first/data"},
		},
		{
			{mounts: "/home/first/b:/b", nodes: "/b", want: "host /home/first/b"},
			{mounts: "~/b:/b", want: "host /home/first/b, ~/b stays the host path /home/first/b.*"},
			{mounts: "~/b:/b", denied: true, want: "host /home/first/b, ~/b stays .*"},
		},
	} {
		state := newState()
		for _, b := range sequence {
			b.run(t, state)
		}
	}
}
