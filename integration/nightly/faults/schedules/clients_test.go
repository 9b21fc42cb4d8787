package schedules

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/muster/muster/dispatcher/rpcerror"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
)

const (
	// attemptTimeout is a client's timeout for one manager, and retryPause is the delay before it
	// retries.
	attemptTimeout = 1500 * time.Millisecond
	retryPause     = 200 * time.Millisecond
	// callTimeout limits the total duration of a call, including faults and recovery.
	callTimeout = time.Minute
)

// clients calls the daemons' sockets and records the responses. Each call has its own goroutine, so
// new calls arrive while others hang.
type clients struct {
	cluster   *cluster.Cluster
	nodes     []*cluster.Node
	conns     map[*cluster.Node]*grpc.ClientConn
	histories map[string]*history // by object

	calls         sync.WaitGroup
	values        atomic.Uint64                     // the last value allocated for the register
	seen          atomic.Pointer[clusterpb.Service] // the register as it was last read
	reads, writes atomic.Int64                      // completed calls
}

func newClients(c *cluster.Cluster, nodes []*cluster.Node) *clients {
	cs := &clients{
		cluster: c, nodes: nodes, conns: make(map[*cluster.Node]*grpc.ClientConn),
		histories: map[string]*history{register: {}, counter: {}},
	}
	cs.seen.Store(c.CreateService(register, 0))
	c.CreateService(counter, 0)
	for _, n := range nodes {
		conn, err := grpc.NewClient("passthrough:"+n.Name, append(rpcerror.DialOptions(),
			grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: retryPause, MaxDelay: retryPause, Multiplier: 1}}),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return cluster.DialSocket(ctx, n) }))...)
		if err != nil {
			c.T().Fatal(err)
		}
		cs.conns[n] = conn
	}
	return cs
}

func (cs *clients) close() {
	cs.calls.Wait()
	for _, conn := range cs.conns {
		_ = conn.Close()
	}
}

// start starts a random write. Once the write is acknowledged, it is read back from the node that is most likely to
// have missed it (the suspect node).
func (cs *clients) start(ctx context.Context, r *rand.Rand, suspect *cluster.Node) {
	op := pick(r, []operation{{object: register, verb: write}, {object: register, verb: swap}, {object: counter, verb: increment}})
	own := fork(r)
	cs.calls.Go(func() {
		if err := cs.write(ctx, own, op); err != nil {
			cs.cluster.T().Errorf("%s of the %s: %v", op.verb, op.object, err)
		}
		if _, err := cs.read(ctx, suspect, op.object); err != nil && !transient(err) {
			cs.cluster.T().Errorf("read of the %s: %v", op.object, err)
		}
	})
}

// read queries one node, without retries.
func (cs *clients) read(ctx context.Context, n *cluster.Node, object string) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	end := cs.histories[object].begin()
	resp, err := controlpb.NewServiceServiceClient(cs.conns[n]).GetService(ctx, &controlpb.GetServiceRequest{Service: object})
	if err != nil {
		return 0, err
	}
	if object == register {
		cs.seen.Store(resp.GetService())
	}
	value := valueOf(resp.GetService())
	end(operation{object: object, verb: read, value: value})
	cs.reads.Add(1)
	return value, nil
}

func valueOf(svc *clusterpb.Service) uint64 {
	if svc.GetSpec().GetName() == counter {
		return svc.GetRestarts()
	}
	value, _ := strconv.ParseUint(svc.GetSpec().GetLabels()["value"], 10, 64) // 0 before the first write
	return value
}

// write retries op until its outcome is known.
func (cs *clients) write(ctx context.Context, r *rand.Rand, op operation) error {
	op.value = cs.values.Add(1)
	update := &controlpb.UpdateServiceRequest{Service: register, Spec: cluster.Spec(register, 0)}
	update.Spec.Labels = map[string]string{"value": strconv.FormatUint(op.value, 10)}
	if seen := cs.seen.Load(); op.verb == swap {
		op.old, update.Version = valueOf(seen), seen.GetVersion()
	}
	end := cs.histories[op.object].begin()
	err := cs.retry(ctx, r, func(ctx context.Context, n *cluster.Node) (err error) {
		if services := controlpb.NewServiceServiceClient(cs.conns[n]); op.verb == increment {
			_, err = services.ControlRollout(ctx, &controlpb.ControlRolloutRequest{Service: counter, Action: controlpb.ControlRolloutRequest_ACTION_RESTART})
		} else {
			_, err = services.UpdateService(ctx, update)
		}
		return err
	})
	switch op.rejected = errdefs.IsConflict(err); {
	case op.rejected && op.verb != swap:
		return nil // too many conflicts; the write must have no effect, so omit it from the history
	case err != nil && !op.rejected:
		return err
	}
	end(op)
	cs.writes.Add(1)
	return nil
}

// retry calls random managers with the same request ID until one responds.
func (cs *clients) retry(ctx context.Context, r *rand.Rand, query func(context.Context, *cluster.Node) error) error {
	ctx = call.WithRequestID(ctx, id.New())
	for start := time.Now(); ; time.Sleep(retryPause) {
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		err := query(attempt, pickWhere(r, cs.nodes, func(n *cluster.Node) bool { return cs.cluster.StateOn(n) != nil }))
		cancel()
		if !transient(err) || time.Since(start) > callTimeout {
			return err
		}
	}
}

// transient reports whether another node or a later attempt may succeed.
func transient(err error) bool {
	demoted := call.IsOnWorker(err) || errdefs.IsPermissionDenied(err)
	return demoted || errdefs.IsUnavailable(err) || errdefs.IsDeadlineExceeded(err)
}

// check waits for all calls, reads both shared values (the register and the counter) again to expose lost writes, and
// checks their histories.
func (cs *clients) check(ctx context.Context, r *rand.Rand) (all error) {
	cs.calls.Wait()
	for object, h := range cs.histories {
		var final uint64
		err := cs.retry(ctx, r, func(ctx context.Context, n *cluster.Node) (err error) {
			final, err = cs.read(ctx, n, object)
			return err
		})
		if err != nil {
			return fmt.Errorf("final read of the %s: %w", object, err)
		}
		all = errors.Join(all, h.check(final))
	}
	return all
}
