package images

import (
	"encoding/json"
	"strings"

	"github.com/containerd/platforms"

	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/image"
)

// checkPlatforms rejects any platform other than the node's. Each is OS[/ARCH[/VARIANT]] or the
// equivalent JSON.
func checkPlatforms(list []string) error {
	for _, written := range list {
		p, err := platforms.Parse(written)
		switch {
		case written == "":
		case err != nil && json.Unmarshal([]byte(written), &p) != nil:
			return rest.Invalidf("invalid platform %s: must be OS[/ARCH[/VARIANT]]", text.Quote(written))
		case !platforms.DefaultStrict().Match(p):
			return rest.Unsupportedf("platform %s: this node stores images for %s only", platforms.Format(p), platforms.DefaultString())
		}
	}
	return nil
}

// reference combines a name with the "tag" parameter. The parameter may also be a digest, and it
// replaces any tag or digest in the name.
func reference(name, tag string) (image.Ref, error) {
	r, err := image.Parse(name)
	switch {
	case err != nil || tag == "":
		return r, err
	case strings.Contains(tag, ":") && !strings.Contains(tag, "@"):
		return image.Parse(r.Repository + "@" + tag)
	}
	return image.Parse(r.Repository + ":" + tag)
}
