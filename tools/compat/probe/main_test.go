package main

import (
	"slices"
	"testing"

	"github.com/muster/muster/gateway/docker/rest"
)

func TestProbe(t *testing.T) {
	r, err := probe()
	if err != nil {
		t.Fatal(err)
	}
	r.addRoutes(rest.Refuse("not implemented", "GET /refused"))
	for f, want := range map[feature]bool{
		{"command", `"muster service list"`}:                              true,
		{"command", `"muster logger"`}:                                    true,
		{"flag", `--format (string) of "muster service ls"`}:              true,
		{"flag", `-q for --quiet of "muster service ls"`}:                 true,
		{"flag", `--quiet without a value of "muster service ls"`}:        true,
		{"flag", `--context (string) of "muster node ls"`}:                true,
		{"daemon option", "state-dir ($MUSTER_STATE_DIR)"}:                true,
		{"daemon option", "config ($MUSTER_CONFIG)"}:                      false,
		{"Engine API route", "GET /secrets/{}"}:                           true,
		{"Engine API route", "GET /refused"}:                              false,
		{"gRPC caller", "local of /control.v1.NodeService/ListNodes"}:     true,
		{"gRPC caller", "user of /control.v1.NodeService/ListNodes"}:      true,
		{"gRPC caller", "anonymous of /control.v1.NodeService/ListNodes"}: false,
	} {
		if got := slices.Contains(r.Features, f); got != want {
			t.Errorf("%v is listed: %v, want %v", f, got, want)
		}
	}
}
