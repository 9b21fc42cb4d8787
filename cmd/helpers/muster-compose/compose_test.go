package main

import (
	"strings"
	"testing"
)

const shop = "{name: shop, services: {web: {image: a, network_mode: none}}}"

func TestRemoveOrphansVariable(t *testing.T) {
	const remove = "COMPOSE_REMOVE_ORPHANS=true"
	for _, tt := range []struct {
		args, shell, dotEnv string
		wantRemoved         bool
	}{
		{"down", "", remove, false},
		{"down", remove, "", true},
		{"down --remove-orphans", "", "", true},
		{"down --remove-orphans=false", remove, "", false},
		{"kill", "", remove, false},
		{"kill", remove, "", true},
		{"create --no-recreate", remove, "", false},
		{"create --no-recreate --remove-orphans", "", "", true},
		{"run -d web", remove, "", false},
		{"run -d --remove-orphans web", "", "", true},
		{"up -d --no-recreate", "", remove, true},
	} {
		got := invocation{files: tree{"compose.yaml": shop, ".env": tt.dotEnv}, env: tt.shell, args: tt.args}.run(t)
		isRemoved := strings.Contains(got.requests, "/orphan/stop") || strings.Contains(got.requests, "/orphan/kill")
		if isRemoved != tt.wantRemoved {
			t.Errorf("%+v: got %+v", tt, got)
		}
	}
}
