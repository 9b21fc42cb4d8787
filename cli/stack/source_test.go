package stack

import (
	"fmt"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
)

func TestExplainBuild(t *testing.T) {
	for image, explained := range map[string]bool{"shop-web": true, "shop-web2": false} {
		err := explainBuild(fmt.Errorf("image %q: no node holds it: %w", image, errdefs.ErrNotFound), map[string]string{"shop_web": "shop-web"})
		if strings.Contains(err.Error(), "does not build") != explained || !errdefs.IsNotFound(err) {
			t.Errorf("%s: %v", image, err)
		}
	}
}
