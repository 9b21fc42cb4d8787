package main

import (
	"maps"
	"strings"
	"testing"
)

// everyPath has each key that names a path. PREFIX starts the paths that are in the home directory.
const everyPath = `
services:
  web.1:
    build:
      context: PREFIXcontext
      additional_contexts: [more=PREFIXmore]
      ssh: {key: PREFIXkey}
    env_file: [PREFIXa.env, {path: PREFIXb.env, format: raw}, {path: PREFIXmissing, required: false}]
    label_file: PREFIXlabels
    develop: {watch: [{path: PREFIXsrc, action: rebuild}]}
    volumes: ["PREFIXdata:/a:ro", {type: bind, source: PREFIXlong, target: /b}, "./$$price:/c",
      {type: bind, source: ./e, target: /g, bind: {create_host_path: false}}, {type: tmpfs, target: /h, tmpfs: {mode: 0700, size: 1m}},
      "./${COMPOSE_PROJECT_NAME}:/i", "${DATA:-PREFIXdefault}:/d", "vol:/e", "~:/f"]
    pre_start: [{image: a, command: [echo, $$A], environment: {$K: $$V}, volumes: ["PREFIXhook:/a"]}]
    secrets: [s]
    configs: [c]
  short: {build: PREFIXshort, env_file: PREFIXa.env, command: [ls, ~name]}
` + resources

const resources = `
secrets: {s: {file: PREFIXsecret}}
configs: {c: {file: PREFIXconfig}}
volumes: {vol: {driver: local, driver_opts: {type: none, o: bind, device: PREFIXdevice}}}
`

func TestTildeNameEqualsTildeSlashName(t *testing.T) {
	for name, tt := range map[string]invocation{
		"default file":   {files: tree{"compose.yaml": everyPath}},
		"subdirectory":   {files: tree{"a:b/compose.yaml": everyPath, "a:b/.env": "DATA=PREFIXouter", "a:b/c/.env": "DATA=PREFIXinner"}, dir: "a:b/c"},
		"flag":           {files: tree{"a.yaml": everyPath, "b.yaml": "services: {short: {volumes: ['PREFIXb:/b']}}"}, args: "-f a.yaml -f b.yaml"},
		"variable":       {files: tree{"sub/a.yaml": everyPath, ".env": "COMPOSE_FILE=sub/a.yaml\nDATA=PREFIXvalue"}},
		"standard input": {stdin: everyPath, args: "-f -"},
		"pipe":           {stdin: everyPath, args: "-f /dev/stdin"},
		"include":        {files: tree{"compose.yaml": "include: [sub/a.yaml]", "sub/a.yaml": everyPath}},
		"extends":        {files: tree{"compose.yaml": "services: {web: {extends: {file: sub/a.yaml, service: web.1}}}" + resources, "sub/a.yaml": everyPath}},
	} {
		t.Run(name, func(t *testing.T) {
			config := func(prefix string) outcome {
				i := tt
				i.files = tree{"HOME/a.env": "A=1", "HOME/b.env": "B=2", "HOME/labels": "L=3"}
				maps.Copy(i.files, tt.files)
				for name, content := range i.files {
					i.files[name] = strings.ReplaceAll(content, "PREFIX", prefix)
				}
				i.stdin = strings.ReplaceAll(tt.stdin, "PREFIX", prefix)
				i.args += " -p shop config"
				return i.run(t)
			}
			got, want := config("~"), config("~/")
			if got.status != 0 || got.stdout != want.stdout || !strings.Contains(got.stdout, "source: HOME/data") {
				t.Errorf("got %+v\nwant %+v", got, want)
			}
		})
	}
}

func TestContainersMountTildeNameFromTheHomeDirectory(t *testing.T) {
	files := tree{"compose.yaml": "{name: new, services: {db: {image: a, network_mode: none, profiles: [p], volumes: ['~data:/a', './~data:/b']}}}"}
	for _, args := range []string{"up -d db", "create db", "run -d db", "scale db=1"} {
		got := invocation{files: files, args: args}.run(t)
		if !strings.Contains(got.requests, `"HOME/data:/a:rw"`) || !strings.Contains(got.requests, `"DIR/~data:/b:rw"`) {
			t.Errorf("%s: got %+v", args, got)
		}
	}
}

func TestJobMountsTildeNameFromTheHomeDirectory(t *testing.T) {
	const file = "{name: new, jobs: {j: {image: a, network_mode: none, profiles: [p], triggers: {manual: true}, volumes: ['~data:/a']}}}"
	got := invocation{files: tree{"compose.yaml": file}, args: "run -d j"}.run(t)
	if !strings.Contains(got.requests, `"HOME/data:/a:rw"`) {
		t.Errorf("got %+v", got)
	}
}

func TestProjectWithoutTildeNameIsLoadedAsItIs(t *testing.T) {
	const file = "{version: '3', name: new, services: {db: {image: a$UNSET, network_mode: none, volumes: ['~/data:/a']}}}"
	got := invocation{files: tree{"compose.yaml": file}, args: "create"}.run(t)
	if !strings.Contains(got.requests, `config_files":"DIR/compose.yaml"`) || strings.Contains(got.requests, "environment_file") {
		t.Errorf("the labels name other files: %+v", got)
	}
	for _, warning := range []string{"is obsolete", "UNSET"} {
		if n := strings.Count(got.stderr, warning); n != 1 {
			t.Errorf("%d warnings contain %q: %s", n, warning, got.stderr)
		}
	}
}

func TestHomePathsKeepVariablesWithoutInterpolation(t *testing.T) {
	files := tree{"compose.yaml": "services: {web: {image: a, volumes: ['~data:/a', '${SOURCE}:/b']}}"}
	got := invocation{files: files, env: "SOURCE=/srv", args: "-p shop config --no-interpolate"}.run(t)
	if got.status != 0 || !strings.Contains(got.stdout, "${SOURCE}") {
		t.Errorf("got %+v", got)
	}
}
