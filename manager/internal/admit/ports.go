package admit

import (
	"github.com/muster/muster/internal/api/warning"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/port"
)

// hostPortWarnings warns about settings that conflict with a fixed host port, because two tasks of
// one slot would need the port at the same time.
func hostPortWarnings(_ Result, svc Service) (all []Objection) {
	s := svc.New.GetSpec()
	warn := func(k port.Key, consequence string) {
		text := warning.Textf("port %s is published with ", k).With("{}, which two tasks on a node cannot share: "+consequence, warning.HostMode)
		all = append(all, Objection{Text: text})
	}
	startFirst := s.GetUpdate().GetOrder() == clusterpb.UpdateConfig_ORDER_START_FIRST ||
		s.GetRollback().GetOrder() == clusterpb.UpdateConfig_ORDER_START_FIRST
	for _, p := range s.GetPorts() {
		if !port.IsFixedOnHost(p) {
			continue
		}
		if startFirst {
			warn(port.Of(p), "updates and rollbacks stop a task before they start the next")
		}
		if s.GetUpdate().GetCanary() > 0 {
			warn(port.Of(p), "canaries need nodes of their own, and receive traffic there before they are promoted")
		}
	}
	return all
}
