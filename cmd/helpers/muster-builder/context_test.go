package main

import (
	"context"
	"testing"

	gatewayclient "github.com/moby/buildkit/frontend/gateway/client"
)

func TestSetRemote(t *testing.T) {
	for remote, want := range map[string]string{
		"github.com/a/b":                "https://github.com/a/b.git",
		"github.com/a/b.git":            "https://github.com/a/b.git",
		"github.com/a/b#main:dir":       "https://github.com/a/b.git#main:dir",
		"git@git.example:a/b.git":       "git@git.example:a/b.git",
		"https://files.example/app.tar": "https://files.example/app.tar",
		"/srv/app":                      "",
		"file:///srv/app":               "",
	} {
		attrs := make(map[string]string)
		if err := setRemote(attrs, remote); attrs["context"] != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v; want %q", remote, attrs["context"], err, want)
		}
	}
}

type singleFile struct {
	gatewayclient.Reference

	content string
}

func (f singleFile) ReadFile(context.Context, gatewayclient.ReadRequest) ([]byte, error) {
	return []byte(f.content), nil
}

func TestOnlyCompleteReadsAreDecoded(t *testing.T) {
	saved := inUTF16(".env\n")
	for _, tc := range []struct {
		limit *gatewayclient.FileRange
		want  string
	}{
		{nil, ".env\n"},
		{&gatewayclient.FileRange{Length: len(saved) + 1}, ".env\n"},
		{&gatewayclient.FileRange{Length: len(saved)}, saved},
	} {
		got, err := decodingRef{Reference: singleFile{content: saved}}.ReadFile(t.Context(), gatewayclient.ReadRequest{Range: tc.limit})
		if err != nil || string(got) != tc.want {
			t.Errorf("with the limit %v: got %q, %v; want %q", tc.limit, got, err, tc.want)
		}
	}
}
