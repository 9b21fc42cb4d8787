package stack

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/progress"
	"github.com/muster/muster/convert/compose"
	"github.com/muster/muster/proto/call"
)

func TestErrorsAreLocated(t *testing.T) {
	loaded, err := compose.Load(t.Context(), compose.Options{Name: "s", Dir: t.TempDir(), Files: []string{"-"}, Stdin: strings.NewReader(`services:
  a: {build: .}
  b: {build: .}
  c:
    image: c
    volumes: ["/srv:/data"]
  d: {build: .}`)})
	if err != nil {
		t.Fatal(err)
	}
	report := func(err error) string {
		var out strings.Builder
		command.Report(&out, err)
		return out.String()
	}

	err = call.WithParts(errdefs.ErrInvalidArgument, []call.Part{
		{Service: "s_a", Reason: call.ReasonImageUnresolved, Message: `service s_a: image "s-a" is unknown`},
		{Service: "s_b", Reason: call.ReasonImageUnresolved, Message: `service s_b: image "s-b" is unknown`},
		{Service: "s_c", Reason: call.ReasonImageUnresolved, Message: `service s_c: image "c" is unknown`},
		{Service: "s_d", Message: `service s_d: "; service s_a: " is invalid`},
	})
	err = locateRejection(call.WithSubject(err, call.ReasonImageUnresolved, "s-a"), loaded)
	want := `muster: stack deploy does not build images without --build: service s_a: image "s-a" is unknown (stdin:2: services.a)
muster: stack deploy does not build images without --build: service s_b: image "s-b" is unknown (stdin:3: services.b)
muster: service s_c: image "c" is unknown (stdin:5: services.c.image)
muster: service s_d: "; service s_a: " is invalid (stdin:7: services.d)
`
	if report(err) != want || command.ExitStatus(err) != command.ExitMisuse {
		t.Errorf("status %d:\n%s", command.ExitStatus(err), report(err))
	}

	paused := &command.StatusError{Status: command.ExitPaused, Err: errors.New("service s_a: paused")}
	err = locateFailedStarts(errors.Join(paused, fmt.Errorf("service s_c: %w: mount at /data: no source", progress.ErrCannotStart)), loaded)
	want = "muster: service s_a: paused\nmuster: service s_c: its tasks cannot start: mount at /data: no source (stdin:6: services.c.volumes)\n"
	if report(err) != want || command.ExitStatus(err) != command.ExitPaused {
		t.Errorf("status %d:\n%s", command.ExitStatus(err), report(err))
	}
}
