package compose_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/muster/muster/convert/compose"
	"github.com/muster/muster/internal/volume/project"
)

// A problem that several lines share is one error, which lists each of them.
func TestMissingHostPathsAreOneError(t *testing.T) {
	for text, want := range map[string]string{
		`services:
  z:
    image: a
    volumes:
      - /var/run/docker.sock:/a:ro
      - /var/run/docker.sock:/var/run/docker.sock
  a: &a
    image: a
    volumes: [/run/docker.sock:/a]
  b: *a
`: `stdin:5: services.z.volumes: .* /run/muster/docker.sock: .* \(also at stdin:6, stdin:9\)`,
		`services:
  a:
    image: a
    devices:
      - /dev/dri:/dev/dri
      - /dev/apex_0:/dev/apex_0
      - vendor.com/fpga=0
      - /dev/video11
`: `stdin:6: services.a.devices: no node .* /dev/apex_0, /dev/video11: remove .* \(also at stdin:8\)`,
	} {
		deploy := &project.Deploy{Lookup: func(string) project.Deployed { return *newState() }, FindPaths: bindTrial{nodes: "/dev/dri"}.hosts}
		_, err := compose.Load(project.WithDeploy(t.Context(), deploy), fromText(t.TempDir(), text))
		if !regexp.MustCompile("^" + want + "$").MatchString(fmt.Sprint(err)) {
			t.Errorf("got %v\nwant %s", err, want)
		}
	}
}

func TestUploadGetsOneWarning(t *testing.T) {
	const mounts = "./conf:/etc/app"
	state := newState()
	bindTrial{mounts: mounts, files: "src/app/conf/app.conf", want: "copy /etc/app, the nodes get a read-only copy of ./conf; .*"}.run(t, state)
	bindTrial{mounts: mounts, want: "copy /etc/app, ./conf is missing or empty on this computer, so the stack keeps its deployed copy"}.run(t, state)
}

func TestListedUploadReportsLostWrites(t *testing.T) {
	const list, lost = "upload: [./app]", "each container gets its own copy of ./app, and loses its writes .* add :ro"
	for _, b := range []bindTrial{
		{mounts: "./app:/a", files: "src/app/app/a", want: "writable copy /a, " + lost},
		{mounts: "./app:/a", want: "writable copy /a, ./app does not exist.*, " + lost},
		{mounts: "./app:/a", files: "src/app/app/a.db", want: "error ./app contains the database file a.db, .*"},
		{mounts: "'./app:/a:ro'", files: "src/app/app/a.db", want: "copy /a"},
	} {
		b.lists = list
		b.run(t, newState())
	}
	bindTrial{mounts: "./a.db:/a", files: "src/app/a.db", lists: "upload: [./a.db]", want: "error ./a.db contains the database file .*"}.run(t, newState())

	// The upload replaces a volume.
	state := newState()
	bindTrial{mounts: "./app:/a", want: "volume app"}.run(t, state)
	bindTrial{mounts: "./app:/a", files: "src/app/app/a.db", lists: list, want: "error ./app contains the database file .*"}.run(t, state)
	bindTrial{mounts: "./app:/a", files: "src/app/app/a", lists: list, want: "writable copy /a, .*" + lost}.run(t, state)
}

// A cluster with an older state format would reject the deploy of a writable copy.
func TestUploadIsReadOnlyUntilTheUpgradeIsFinalized(t *testing.T) {
	b := bindTrial{mounts: "./conf:/etc/app", files: "src/app/conf/app.template", want: "copy /etc/app, the nodes get a read-only copy .* --finalize.*"}
	state := newState()
	state.ReadOnlyUploads = true
	b.run(t, state)
	state.ReadOnlyUploads = false
	b.want = "writable copy /etc/app, each container gets its own copy .*"
	b.run(t, state)
}

func TestWritableConfigHasNoOwner(t *testing.T) {
	const text = `{services: {a: {image: a, configs: [{source: c, uid: "0", x-muster: {writable: true}}]}}, configs: {c: {external: true}}}`
	_, err := compose.Load(t.Context(), fromText(t.TempDir(), text))
	if !strings.Contains(fmt.Sprint(err), "remove uid and gid") {
		t.Errorf("got %v", err)
	}
}

func TestDevicesAreLookedUp(t *testing.T) {
	const device = "devices: [/dev/x], "
	for _, b := range []bindTrial{
		{more: device, nodes: "|/dev/x"},
		{more: device, nodes: "|down"},
		{more: device, nodes: "old"},
		{more: device, denied: true},
		{more: device + "scale: 0"},
		{more: device, lists: "bind: host", want: "error no node .*"},
		{more: device + onFirstNode, nodes: "|/dev/x", want: "error no node .*"},
		{more: "pre_start: [{image: b, " + device + "}]", want: "error no node .*"},
	} {
		b.run(t, newState())
	}

	// A device that is unplugged must not block the deploy of the other services.
	state := newState()
	bindTrial{more: device, nodes: "/dev/x"}.run(t, state)
	bindTrial{more: device, want: "no node .* /dev/x, so new tasks cannot start.*"}.run(t, state)
}
