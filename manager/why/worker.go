package why

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/manager/why/judge"
	"github.com/muster/muster/proto/call"
	whypb "github.com/muster/muster/proto/why/v1"
)

// Worker serves WhyService on a node without cluster state and diagnoses only that node. A user can therefore log in
// to a node and diagnose it even if the managers cannot reach that node.
type Worker struct {
	whypb.UnimplementedWhyServiceServer

	// Name is the node's name.
	Name  string
	Nodes Nodes
	// Managers returns the control addresses of the managers.
	Managers func() []string
}

// Why examines this node and its connections to the managers. Any other request fails with
// FailedPrecondition.
func (w *Worker) Why(ctx context.Context, r *whypb.WhyRequest) (*whypb.WhyResponse, error) {
	addrs := w.Managers()
	if r.GetKind() != whypb.Kind_KIND_NODE || !slices.Contains([]string{self, w.Name, w.Nodes.Self}, r.GetName()) {
		return nil, call.WithReason(fmt.Errorf("this node is a worker, which supports only \"muster node why self\": "+
			"run the command on a manager (%s): %w",
			strings.Join(addrs, ", "), errdefs.ErrFailedPrecondition), call.ReasonOnWorker)
	}
	var (
		mu sync.Mutex
		wg sync.WaitGroup
	)
	managers := make(map[string]*whypb.Finding)
	for _, addr := range addrs {
		wg.Go(func() {
			failure := w.Nodes.checkReachable(ctx, mtls.AnyManager(), addr)
			mu.Lock()
			defer mu.Unlock()
			managers[addr] = failure
		})
	}
	own, err := w.Nodes.Local.Examine(ctx, &whypb.ExamineRequest{Probe: true})
	wg.Wait()
	if err != nil {
		return nil, err
	}
	return judge.Worker(w.Name, own, managers), nil
}
