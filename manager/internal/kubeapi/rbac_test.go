package kubeapi

import (
	"strings"
	"testing"

	"github.com/muster/muster/raftstore/state"
)

func TestBindingHasNoAuthorBeforeFormatFour(t *testing.T) {
	f := newFixture(t)
	resp, err := f.send(f.request(`put{resource:"rolebindings" name:"b" content:"{}" author{role:ROLE_ADMIN}}`))
	d, _ := state.Document(f.State(), "shop/rolebindings/b")
	if err != nil || d.GetAuthor() != nil || !strings.Contains(resp.String(), "grant nothing") {
		t.Errorf("the write returned %v, %v and stored %v", resp, err, d)
	}
}
