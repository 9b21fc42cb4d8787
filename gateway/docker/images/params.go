package images

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/containerd/platforms"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/image"
)

// checkPlatforms rejects an invalid platform. Each is OS[/ARCH[/VARIANT]] or the equivalent JSON.
func checkPlatforms(list []string) error {
	for _, written := range list {
		if _, err := platforms.Parse(platformText(written)); err != nil && written != "" {
			return rest.Invalidf("invalid platform %s: must be OS[/ARCH[/VARIANT]]", text.Quote(written))
		}
	}
	return nil
}

// platformText converts a platform in JSON to OS[/ARCH[/VARIANT]].
func platformText(written string) string {
	var p ocispec.Platform
	if json.Unmarshal([]byte(written), &p) == nil && p.OS != "" {
		return platforms.Format(p)
	}
	return written
}

// platformOf returns the platform of a request, or "".
func platformOf(c *rest.Call) string { return platformText(c.Query.Get("platform")) }

// platformsOf returns the platforms of a request that may have several.
func platformsOf(c *rest.Call) (list []string) {
	for _, written := range slices.Concat(c.Query["platform"], c.Query["platforms"]) {
		if written != "" {
			list = append(list, platformText(written))
		}
	}
	return list
}

// missing is like [rest.Missing], but keeps the original message if the image exists and only lacks the requested
// platform.
func missing(err error, name string) error {
	if call.ReasonOf(err) == call.ReasonPlatformMissing {
		return err
	}
	return rest.Missing(err, "image", name)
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
