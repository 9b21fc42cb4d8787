package containerio

import (
	"encoding/json"
	"strings"
	"testing"

	continuity "github.com/containerd/continuity/fs"
	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
)

func TestDirectoriesAboveAChangeAreModified(t *testing.T) {
	var list changeList
	list.add(continuity.ChangeKindAdd, "/a/b")
	list.add(continuity.ChangeKindAdd, "/a/b/c")
	list.add(continuity.ChangeKindDelete, "/a/bb/d/e")
	list.add(continuity.ChangeKindModify, "/a/f")
	list.add(continuity.ChangeKindAdd, "/g")
	var got []string
	for _, c := range list.changes {
		got = append(got, strings.TrimPrefix(c.GetKind().String(), "KIND_")[:1]+c.GetPath())
	}
	if want := "M/a A/a/b A/a/b/c M/a/bb M/a/bb/d D/a/bb/d/e M/a/f A/g"; strings.Join(got, " ") != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func TestOverlay(t *testing.T) {
	for _, tc := range []struct{ base, top, want string }{
		{`{"Entrypoint":["e"],"Cmd":["c"],"User":"u"}`, `{"Cmd":["d"]}`, `{"User":"u","Entrypoint":["e"],"Cmd":["d"]}`},
		{`{"Entrypoint":["e"],"Cmd":["c"]}`, `{"Entrypoint":["f"]}`, `{"Entrypoint":["f"]}`},
		{`{"Env":["A=1","B=2","BB=3"],"OnBuild":["RUN x"]}`, `{"Env":["A=4","B"]}`, `{"Env":["BB=3","A=4"]}`},
		{`{"Labels":{"a":"1","b":"2"}}`, `{"Labels":{"b":"3"}}`, `{"Labels":{"a":"1","b":"3"}}`},
		{`{"Healthcheck":{"Test":["CMD","x"],"Retries":1}}`, `{"Healthcheck":{"Retries":2}}`, `{"Healthcheck":{"Test":["CMD","x"],"Retries":2}}`},
	} {
		var pair [2]dockerspec.DockerOCIImageConfig
		if err := json.Unmarshal([]byte("["+tc.base+","+tc.top+"]"), &pair); err != nil {
			t.Fatal(err)
		}
		if got, err := json.Marshal(overlay(pair[0], pair[1])); err != nil || string(got) != tc.want {
			t.Errorf("%s over %s: %s, %v; want %s", tc.top, tc.base, got, err, tc.want)
		}
	}
}
