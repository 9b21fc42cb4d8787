package stack

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	controlpb "github.com/muster/muster/proto/control/v1"
)

func TestBuildUnderTheDefaultNameIsNewer(t *testing.T) {
	tagged := func(name, digest string, second int64) *controlpb.LocalImage {
		return &controlpb.LocalImage{Name: "docker.io/library/" + name + ":latest", Digest: digest, TaggedAt: timestamppb.New(time.Unix(second, 0))}
	}
	for name, tt := range map[string]struct {
		other *controlpb.LocalImage
		want  bool
	}{
		"built later":       {tagged("shop-web", "b", 3), true},
		"before the switch": {tagged("shop-web", "b", 1), false},
		"same content":      {tagged("shop-web", "a", 3), false},
		"another service":   {tagged("shop-api", "b", 3), false},
	} {
		if got := isNewer([]*controlpb.LocalImage{tt.other, tagged("shop_web", "a", 2)}, "shop-web", "shop_web"); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
