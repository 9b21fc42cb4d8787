package compose_test

import (
	"strings"
	"testing"

	"github.com/muster/muster/convert/compose"
)

func TestServicesWithOneContextAndDockerfileShareABuild(t *testing.T) {
	s := mustLoad(t, compose.Options{Name: "shop", Dir: t.TempDir(), Files: []string{"-"}, Stdin: strings.NewReader(`
services:
  web: {build: .}
  migrate: {build: {context: ./, dockerfile: ./Dockerfile, target: tools, args: {A: b}}}
  proxy: {build: {context: ., dockerfile: proxy.Dockerfile}}
  docs: {build: ./docs}
  db: {image: postgres}`)})
	for name, shares := range map[string]bool{"migrate": true, "proxy": false, "docs": false, "db": false} {
		if got := s.Builds["shop_"+name] == s.Builds["shop_web"]; got != shares {
			t.Errorf("%s shares the build of web: got %t, want %t", name, got, shares)
		}
	}
}
