package restic

import (
	"maps"
	"strings"
	"testing"

	nodepb "github.com/muster/muster/proto/node/v1"
)

func TestTagsKeepTheApplication(t *testing.T) {
	want := map[string]string{"image/web": "registry.test:5000/web:1@sha256:ab", "secret/a,b": "0123"}
	tags := strings.Split(strings.Join(tagsOf(&nodepb.RepositoryBackup{Application: want}, contents{}), ","), ",")
	if got := (snapshot{Tags: tags}).backup().GetApplication(); !maps.Equal(got, want) {
		t.Errorf("the application is %v, want %v", got, want)
	}
}
