package images

import (
	"net/http"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/image"
)

// FuzzReference checks that no tag can change the repository. If a tag could, the credentials would be sent to another
// repository.
func FuzzReference(f *testing.F) {
	for _, tag := range []string{"", "1", "5000/other", "sha256:" + strings.Repeat("a", 64), "1@sha256:" + strings.Repeat("a", 64)} {
		f.Add("example.com/app:old", tag)
	}
	f.Fuzz(func(t *testing.T, name, tag string) {
		named, _ := image.Parse(name)
		if got, err := reference(name, tag); err == nil && (got.Repository != named.Repository || !strings.HasSuffix(got.String(), tag)) {
			t.Errorf("got %s", got)
		}
	})
}

// FuzzPlatform checks that every rejection is a client error or "not supported".
func FuzzPlatform(f *testing.F) {
	f.Add("linux/arm/v7")
	f.Add(`{"os":"linux","architecture":"s390x"}`)
	f.Fuzz(func(t *testing.T, written string) {
		if err := checkPlatforms([]string{written}); err != nil && rest.ErrorOf(err).Status == http.StatusInternalServerError {
			t.Error(err)
		}
	})
}

func TestMissingPlatformKeepsItsMessage(t *testing.T) {
	for want, err := range map[string]error{
		"reworded":           call.WithReason(errdefs.ErrNotFound.WithMessage("reworded"), call.ReasonPlatformMissing),
		"No such image: app": errdefs.ErrNotFound.WithMessage("does not provide the specified platform"),
	} {
		if got := rest.ErrorOf(missing(err, "app")); got.Status != http.StatusNotFound || got.Message != want {
			t.Errorf("got %d %s, want 404 %s", got.Status, got.Message, want)
		}
	}
}
