package admit_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/internal/api/warning"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/stack"
)

const overlapping = data + " --update-order=start-first"

func TestWarningHasItsCodeSubjectAndField(t *testing.T) {
	withScene(t, func(s scene) {
		r, err := controlpb.NewServiceServiceClient(s.Control()).CreateService(s.ctx, &controlpb.CreateServiceRequest{Spec: s.spec(overlapping)})
		if err != nil || len(r.GetWarningDetails()) != 1 || !slices.Equal(warning.Texts(r.GetWarningDetails()), r.GetWarnings()) {
			t.Fatalf("got %v, %v, want one warning with details", r, err)
		}
		w := r.GetWarningDetails()[0]
		if got, want := fmt.Sprint(w.GetCode(), ", ", stack.Name(w.GetSubject()), ", ", w.GetField()), "second-writer, service app_web, update.order"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestEachInterfaceNamesItsOwnSetting(t *testing.T) {
	for name, want := range map[string]string{"update": "use --update-order stop-first", "engine": "use UpdateConfig.Order stop-first"} {
		withScene(t, func(s scene) {
			if got := writers[name](s, []string{data, overlapping}, func() {}); !strings.Contains(got, want) {
				t.Errorf("%s: got %q, want %q", name, got, want)
			}
		})
	}
}
