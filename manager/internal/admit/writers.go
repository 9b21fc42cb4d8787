package admit

import (
	"slices"
	"strings"

	"github.com/muster/muster/internal/api/warning"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/spec"
)

// secondWriterWarnings warns if a rollout would run the old and the new task concurrently, so that both write to
// storage that otherwise has a single writer.
func secondWriterWarnings(_ Result, svc Service) (all []Objection) {
	s := svc.New.GetSpec()
	storage := strings.Join(spec.SingleWriterStorage(s), " and ")
	if storage == "" {
		return nil
	}
	warn := func(rollouts, remedy string, fields ...warning.Field) {
		risk := warning.Textf("with %s, the old and the new task write to %s at the same time, which can corrupt data: ", rollouts, storage)
		all = append(all, Objection{Field: fields[0], Text: risk.With(remedy, fields...)})
	}
	// Ignore the update order if the service has a fixed host port, which makes every rollout stop-first.
	if !slices.ContainsFunc(s.GetPorts(), port.IsFixedOnHost) {
		if s.GetUpdate().GetOrder() == clusterpb.UpdateConfig_ORDER_START_FIRST {
			warn("start-first updates", "use {} stop-first", warning.UpdateOrder)
		}
		if s.GetRollback().GetOrder() == clusterpb.UpdateConfig_ORDER_START_FIRST {
			warn("start-first rollbacks", "use {} stop-first", warning.RollbackOrder)
		}
	}
	if s.GetUpdate().GetCanary() > 0 {
		warn("canary or blue-green updates", "use {} 0 and {} stop-first", warning.Canary, warning.UpdateOrder)
	}
	return all
}
