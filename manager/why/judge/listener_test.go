package judge

import (
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

func TestNotListeningNamesTheListeners(t *testing.T) {
	for want, ports := range map[string]*clusterpb.ContainerStatus{
		"on 80/tcp; it listens on 3000/tcp":                                 {SilentPorts: []uint32{80}, OtherPorts: []uint32{3000}},
		"on 80/tcp; it listens on 127.0.0.1:80, which only the task itself": {SilentPorts: []uint32{80}, LoopbackListeners: []string{"127.0.0.1:80"}},
	} {
		s := newScene(t)
		s.place(&clusterpb.TaskStatus{State: lifecycle.Running, Containers: []*clusterpb.ContainerStatus{ports}})
		s.Now = s.Now.Add(listenerGrace)
		if found := ServiceFindings(s.State, s.Now); len(found) != 1 || !strings.Contains(found[0].GetCause(), want) {
			t.Errorf("listed %v, want %q", found, want)
		}
		if got := Service(s.State, s.Service("web"), s.Now).Answer(s.Evidence).GetSummary(); !strings.Contains(got, want) {
			t.Errorf("why: got %q, want %q", got, want)
		}
	}
}
