package main

import (
	"strings"
	"testing"
)

func TestProjectNameReplacesBrokenFiles(t *testing.T) {
	const name = " COMPOSE_PROJECT_NAME=shop"
	for _, tt := range []struct {
		shell, dotEnv, flags string
		wantStatus           int
	}{
		{"COMPOSE_FILE=missing.yaml", "", "-p shop", 0},
		{"", "COMPOSE_FILE=invalid.yaml", "-p shop", 0},
		{"COMPOSE_FILE=invalid.yaml" + name, "", "", 0},
		{"", "COMPOSE_FILE=missing.yaml\n" + name, "", 0},
		{name, "", "-f inconsistent.yaml", 0},
		{"COMPOSE_FILE=missing.yaml", "", "", 1},
		{"", "", "-p shop -f missing.yaml", 1},
		{name, "", "-p other -f missing.yaml", 1},
	} {
		files := tree{".env": tt.dotEnv, "invalid.yaml": "services: [", "inconsistent.yaml": "services: {web: {image: a, depends_on: [db]}}"}
		for command, effect := range map[string]string{"down": "/web/stop", "stop": "/web/stop", "ps -q": "/containers/json"} {
			got := invocation{files: files, env: tt.shell, args: tt.flags + " " + command}.run(t)
			hasActed := strings.Contains(got.requests, effect)
			if got.status != tt.wantStatus || hasActed != (tt.wantStatus == 0) {
				t.Errorf("%s with %+v: got %+v", command, tt, got)
			}
		}
	}
}

func TestProjectNameKeepsValidFiles(t *testing.T) {
	for _, i := range []invocation{
		{env: "COMPOSE_PROJECT_NAME=shop COMPOSE_FILE=a.yaml", args: "down", files: tree{"a.yaml": shop}},
		{env: "COMPOSE_PROJECT_NAME=shop", args: "-f - down", stdin: shop},
	} {
		got := i.run(t)
		if !strings.Contains(got.requests, "/web/stop") || strings.Contains(got.requests, "/orphan/stop") {
			t.Errorf("%+v: got %+v", i, got)
		}
	}
}

func TestProjectNameDoesNotReplaceTheFilesOfUp(t *testing.T) {
	got := invocation{files: tree{"compose.yaml": shop}, env: "COMPOSE_FILE=missing.yaml", args: "-p shop up -d"}.run(t)
	if got.status != 1 || !strings.Contains(got.stderr, "missing.yaml") {
		t.Errorf("got %+v", got)
	}
}

func TestMistypedFileRemovesNoVolumes(t *testing.T) {
	got := invocation{env: "COMPOSE_PROJECT_NAME=shop", args: "-f typo.yaml down -v"}.run(t)
	if got.status != 1 || !strings.Contains(got.stderr, "typo.yaml") || strings.Contains(got.requests, "/web/stop") {
		t.Errorf("got %+v", got)
	}
}
