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
		installed, version, wantErr string
		restarts                    bool
	}{
		{installed: good, version: "2.0.0", restarts: true},
		{installed: good, version: "1.0.0"},
		{installed: good, version: "3.0.0", wantErr: "version 2.0.0 is installed"},
		{installed: "echo configuration OK: muster 0.9.0 reads state formats up to 1", version: "0.9.0", wantErr: "reads only up to format 1"},
		{installed: "echo unknown setting >&2; exit 2", version: "2.0.0", wantErr: "failed: unknown setting"},
		{installed: "kill -9 $$", version: "2.0.0", wantErr: "failed: signal: killed"},
		{installed: "true", version: "2.0.0", wantErr: "not its version"},
	} {
		restarted := false
		s := &Server{
			Version: "1.0.0", Format: func() uint32 { return format.Newest },
			Installed: command{[]string{"sh", "-c", tt.installed}, func() { restarted = true }},
		}
		_, err := s.RestartDaemon(t.Context(), &upgradepb.RestartDaemonRequest{Version: tt.version})
		rejected := errdefs.IsFailedPrecondition(err) && strings.Contains(err.Error(), tt.wantErr)
		if restarted != tt.restarts || rejected != (tt.wantErr != "") {
			t.Errorf("%+v: restarted = %t, %v", tt, restarted, err)
		}
	}
}
