package stack

import (
	"fmt"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/call"
)

func TestExplainBuild(t *testing.T) {
	for image, explained := range map[string]bool{"shop-web": true, "shop-web2": false} {
		err := fmt.Errorf(`image "shop-web": no node holds it: %w`, errdefs.ErrNotFound) // the message text is ignored
		err = explainBuild(call.WithSubject(err, call.ReasonImageUnresolved, image), map[string]string{"shop_web": "shop-web"})
		if strings.Contains(err.Error(), "does not build") != explained || !errdefs.IsNotFound(err) {
			t.Errorf("%s: %v", image, err)
		}
	}
}
