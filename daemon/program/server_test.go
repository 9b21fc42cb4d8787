package program

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/format"
	upgradepb "github.com/muster/muster/proto/upgrade/v1"
)

func TestRestartRequiresValidBinary(t *testing.T) {
	good := "echo " + Validated("2.0.0")
	for _, tt := range []struct {
		installed, version, refusal string
		restarts                    bool
	}{
		{installed: good, version: "2.0.0", restarts: true},
		{installed: good, version: "1.0.0"},
		{installed: good, version: "3.0.0", refusal: "version 2.0.0 is installed"},
		{installed: "echo configuration OK: muster 0.9.0 reads state formats up to 1", version: "0.9.0", refusal: "reads only up to format 1"},
		{installed: "echo unknown setting >&2; exit 2", version: "2.0.0", refusal: "failed: unknown setting"},
		{installed: "kill -9 $$", version: "2.0.0", refusal: "failed: signal: killed"},
		{installed: "true", version: "2.0.0", refusal: "not its version"},
	} {
		restarted := false
		s := &Server{
			Version: "1.0.0", Format: func() uint32 { return format.Newest },
			Installed: command{[]string{"sh", "-c", tt.installed}, func() { restarted = true }},
		}
		_, err := s.RestartDaemon(t.Context(), &upgradepb.RestartDaemonRequest{Version: tt.version})
		refused := errdefs.IsFailedPrecondition(err) && strings.Contains(err.Error(), tt.refusal)
		if restarted != tt.restarts || refused != (tt.refusal != "") {
			t.Errorf("%+v: restarted = %t, %v", tt, restarted, err)
		}
	}
}
